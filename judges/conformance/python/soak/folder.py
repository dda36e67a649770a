"""The application of the soak test, as a folder for `ottla apply`."""

import base64
import json
from pathlib import Path
from typing import Any

from postgres_server import DATABASE

FOLDER = Path("shop")
RECEIVER_PORT = 7000
SECRET = "whsec_" + base64.b64encode(b"the secret of the soak's webhooks").decode()

# An order above this amount is sent to the outgoing webhook.
LARGE_AMOUNT = 95

WINDOW_SECONDS = 10

ORDER_SCHEMA = {
    "type": "object",
    "properties": {"id": {"type": "integer"}, "customer": {"type": "string"}, "amount": {"type": "integer"}, "note": {"type": "string"}},
    "required": ["id", "customer", "amount"],
}

VIEWS = f"""
SET ROLE shop;
CREATE SOURCE shop.orders (id bigint, customer text, amount bigint, at AS proctime(), WATERMARK FOR at AS at - INTERVAL '30 seconds');
CREATE MATERIALIZED VIEW shop.totals AS SELECT customer, count(*) AS orders, sum(amount)::bigint AS amount FROM shop.orders GROUP BY customer;
CREATE MATERIALIZED VIEW shop.total AS SELECT sum(amount)::bigint AS amount FROM shop.totals;
CREATE MATERIALIZED VIEW shop.large WITH (retention = '3 minutes') AS SELECT id FROM shop.orders WHERE amount > {LARGE_AMOUNT};
CREATE MATERIALIZED VIEW shop.windows WITH (retention = '3 minutes') AS
  SELECT window_start, sum(amount)::bigint AS amount FROM tumble(shop.orders, at, INTERVAL '{WINDOW_SECONDS} seconds') GROUP BY 1 EMIT ON WINDOW CLOSE;
CREATE MATERIALIZED VIEW shop.balance AS SELECT sum(balance)::bigint AS balance FROM latest('bank.public.accounts');
"""

# Each release replaces this view, whose rows the retention of its source has not affected.
RECENT = """CREATE MATERIALIZED VIEW shop.recent AS SELECT customer, count(*) AS orders, {release} AS release FROM shop.orders
  WHERE _time > now() - INTERVAL '1 minute' GROUP BY customer;
"""

STREAMS = """
CREATE STREAM order_stream (id BIGINT, customer VARCHAR, amount BIGINT) WITH (KAFKA_TOPIC='shop.orders', VALUE_FORMAT='JSON');
SET 'auto.offset.reset' = 'earliest';
CREATE TABLE spent AS SELECT customer, SUM(amount) AS amount FROM order_stream GROUP BY customer;
"""


def lasting_objects() -> dict[str, list[dict[str, Any]]]:
    orders = {"ottla.value.contract": "enforce", "remote.storage.enable": True, "local.retention.ms": "1m", "message.timestamp.type": "LogAppendTime"}
    return {
        "teams": [{"name": "shop", "prefixes": ["shop."]}],
        "acls": [{"principal": "Group:shop", "allow": ["Read", "Describe"], "topic": "bank.", "pattern": "prefixed"}],
        "topics": [
            {"name": "shop.orders", "partitions": 3, "settings": orders},
            *({"name": f"shop.{name}", "partitions": 3} for name in ["jobs", "readings", "events", "clicks"]),
        ],
        "schemas": [{"subject": "shop.orders-value", "type": "json", "file": "order.json"}],
        "pipelines": [{"name": "bank", "from": f"{DATABASE}/bank", "to": f"{DATABASE}/copy"}],
        "webhooks": [
            {"name": "events", "topic": "shop.events", "bearer": True, "secret": "${secret.HOOK}"},
            {"name": "large", "topic": "shop.large", "to": f"http://localhost:{RECEIVER_PORT}/", "secret": "${secret.HOOK}", "from-beginning": True},
        ],
        "boards": [{"name": "sales", "title": "Sales", "tiles": [{"title": "Total", "sql": "select * from shop.total", "view": "number"}]}],
    }


def write(release: int) -> None:
    """Each release has a topic, a view and a connector of its own, which the next one deletes."""
    trial = f"shop.trial{release}"
    objects = lasting_objects()
    objects["topics"].append({"name": trial, "partitions": 2})
    sink = {"connector.class": "FileStreamSink", "topics": f"{trial},shop.clicks", "file": "/dev/null"}
    objects["connectors"] = [{"name": f"trial{release}", "settings": sink}]
    trial_view = f"CREATE MATERIALIZED VIEW {trial}_top AS SELECT * FROM shop.totals WHERE orders > {release};\n"

    FOLDER.mkdir(exist_ok=True)
    files = {
        "ottla.yaml": "name: shop\n",
        "objects.yaml": json.dumps(objects, indent=2),
        "order.json": json.dumps(ORDER_SCHEMA),
        "views.sql": VIEWS + RECENT.format(release=release) + trial_view,
        "streams.ksql": STREAMS,
    }
    for name, text in files.items():
        (FOLDER / name).write_text(text)
