"""Random folders for `ottla apply`. All names in a folder begin with its prefix."""

import json
import random
from pathlib import Path
from typing import Any

Entry = dict[str, Any]

SECRET = "whsec_c2VjcmV0LW9mLWEtcmFuZG9tLXNldA=="

# Texts that YAML would read as something else, or that need quotes in SQL or a shell.
TEXTS = ["yes", "007", "1e3", "a: b", "# no comment", "it's", 'say "hi"', "null", "Größe ✓", "- x", "~", "{a}", "$HOME", "back\\slash"]

TOPIC_SETTINGS: dict[str, list[object]] = {
    "retention.ms": ["36h", "30d", -1, 86400001],
    "retention.bytes": ["1GiB", 123456789],
    "compression.type": ["zstd", "lz4"],
    "max.message.bytes": ["2MiB", 500000],
    "min.cleanable.dirty.ratio": [0.25],
    "unclean.leader.election.enable": [True],
}


class Generator:
    def __init__(self, choices: random.Random, prefix: str, output: Path) -> None:
        self.choices = choices
        self.prefix = prefix
        self.output = output
        self.files: dict[str, str] = {}
        self.topics = self.names("topic", 1, 5)
        self.team = f"{prefix}team" if choices.random() < 0.5 else None

    def names(self, kind: str, least: int, most: int) -> list[str]:
        return [f"{self.prefix}{kind}{number}" for number in range(self.choices.randint(least, most))]

    def topic(self) -> str:
        return self.choices.choice(self.topics)

    def owned(self, entry: Entry) -> Entry:
        return {**entry, "team": self.team} if self.team and self.choices.random() < 0.5 else entry

    def topic_entry(self, name: str) -> Entry:
        keys = self.choices.sample(sorted(TOPIC_SETTINGS), self.choices.randint(0, 3))
        settings = {key: self.choices.choice(TOPIC_SETTINGS[key]) for key in keys}
        return {"name": name, "partitions": self.choices.randint(1, 3), "settings": settings}

    def schema(self, name: str) -> Entry:
        versions = []
        for count in range(1, self.choices.randint(2, 4)):
            fields = [{"name": f"field{number}", "type": "string", "default": TEXTS[number]} for number in range(count)]
            versions.append({"file": f"{name}-{count}.avsc"})
            self.files[versions[-1]["file"]] = json.dumps({"type": "record", "name": "Event", "fields": fields}, indent=2)

        return {"subject": f"{name}-value", "compatibility": self.choices.choice(["FULL", "BACKWARD_TRANSITIVE"]), "versions": versions}

    def connector(self, name: str) -> Entry:
        settings = {
            "topics": self.topic(),
            "file": str(self.output / f"{name}.txt"),
            "transforms": "mark",
            "transforms.mark.type": "org.apache.kafka.connect.transforms.InsertHeader",
            "transforms.mark.header": "mark",
            "transforms.mark.value.literal": self.choices.choice(["yes", "007", "a: b", "Größe ✓"]),
        }
        return {"name": name, "preset": "FileStreamSink", "settings": settings}

    def webhook(self, name: str) -> Entry:
        entry: Entry = {"name": name, "topic": self.topic(), "secret": "${secret.HOOK}"}
        incoming: list[Entry] = [{"preset": "github"}, {"preset": "stripe", "rate": 50}, {"bearer": True, "key": "$.id"}]
        return self.owned(entry | self.choices.choice(incoming))

    def board(self, name: str) -> Entry:
        tiles = [
            {"title": self.choices.choice(TEXTS), "sql": f"select count(*)\n  from {self.topic()}", "view": self.choices.choice(["table", "number"])}
            for _ in range(self.choices.randint(0, 3))
        ]
        return {"name": name.replace("_", "-"), "title": self.choices.choice(TEXTS), "tiles": tiles}

    def acl(self, user: str) -> Entry:
        operations = self.choices.sample(["Read", "Write", "Describe", "Delete"], self.choices.randint(1, 3))
        pattern = self.choices.choice(["literal", "prefixed"])
        return {"principal": f"User:{user}", self.choices.choice(["allow", "deny"]): operations, "topic": [self.topic()], "pattern": pattern}

    def views(self) -> list[str]:
        """Each view reads a source or an earlier view."""
        sources = self.choices.sample(self.topics, self.choices.randint(0, min(2, len(self.topics))))
        statements = [f"CREATE SOURCE {source} (id text, amount bigint);" for source in sources]

        for name in self.names("view", 0, 3) if sources else []:
            text = self.choices.choice(TEXTS).replace("'", "''")
            query = f"SELECT id, sum(amount)::bigint AS amount\n  FROM {self.choices.choice(sources)} WHERE id <> '{text}' GROUP BY id"
            statements.append(f"-- The sums.\nCREATE MATERIALIZED VIEW {name} AS {query};")
            sources.append(name)
        return statements

    def streams(self) -> list[str]:
        statements = []
        for name in self.names("stream", 0, 1):
            statements.append(f"CREATE STREAM {name} (id VARCHAR, amount BIGINT) WITH (KAFKA_TOPIC='{self.topic()}', VALUE_FORMAT='JSON');")
            if self.choices.random() < 0.5:
                statements.append(f"CREATE STREAM {name}_large AS SELECT * FROM {name} WHERE amount > 100;")
        return statements

    def write(self, folder: Path) -> None:
        """The objects are in a random order, and some files are saved as on Windows."""
        sections = {
            "topics": [self.topic_entry(name) for name in self.topics],
            "schemas": [self.schema(name) for name in self.names("subject", 0, 2)],
            "connectors": [self.connector(name) for name in self.names("sink", 0, 1)],
            "webhooks": [self.webhook(name) for name in self.names("hook", 0, 2)],
            "boards": [self.board(name) for name in self.names("board", 0, 1)],
            "teams": [{"name": self.team, "prefixes": [self.prefix], "users": self.names("member", 0, 2)}] if self.team else [],
            "acls": [self.acl(user) for user in self.names("user", 0, 3)],
            "quotas": [{"user": user, "producer_byte_rate": "3MiB"} for user in self.names("user", 0, 2)],
        }
        for key, entries in sections.items():
            self.files[f"{key}.yaml"] = json.dumps({key: self.shuffled(entries)}, indent=2, ensure_ascii=False)
        self.files["views.sql"] = "\n".join(self.shuffled(self.views()))
        self.files["streams.ksql"] = "\n".join(self.shuffled(self.streams()))
        self.files["ottla.yaml"] = f"name: {self.prefix}project\n"

        folder.mkdir(parents=True)
        for name, text in self.files.items():
            is_of_windows = self.choices.random() < 0.3
            (folder / name).write_text(text, "utf-8-sig" if is_of_windows else "utf-8", newline="\r\n" if is_of_windows else "\n")

    def shuffled(self, items: list[Any]) -> list[Any]:
        return self.choices.sample(items, len(items))
