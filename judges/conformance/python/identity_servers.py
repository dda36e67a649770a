"""Samba as a domain controller of Active Directory, and Keycloak with its users. They need root, and a story's network of its own."""

import base64
import json
import os
import subprocess
import urllib.parse
from pathlib import Path
from typing import Any

from checking import until
from login_servers import call, listens, opener, serve
from machines import run

PASSWORD = "Secret-of-2027"


class Domain:
    BASE = "DC=corp,DC=test"
    URL = "ldap://127.0.0.1"
    ADMINISTRATOR = "Administrator@corp.test"
    # The values of groupType and userAccountControl.
    SECURITY_GROUP = -2147483646
    MAILING_LIST = 2
    ENABLED = 512
    DISABLED = 514

    def __init__(self, work: Path) -> None:
        self.folder = work / "domain"
        self.configuration = self.folder / "etc/smb.conf"
        self.configuration.parent.mkdir(parents=True)
        self.configuration.touch()
        names = ["--realm=CORP.TEST", "--domain=CORP", "--host-name=controller", "--host-ip=127.0.0.1"]
        self.tool("domain", "provision", f"--targetdir={self.folder}", *names, "--dns-backend=NONE", f"--adminpass={PASSWORD}")

        # The path of a socket has at most 107 bytes. The mount ends with the story.
        run("mount", "-t", "tmpfs", "tmpfs", "/run")
        settings = {"server services": "ldap kdc", "interfaces": "lo", "tls enabled": "no", "ldap server require strong auth": "no", "log file": f"{work}/samba.log"}
        Path("/run/domain").symlink_to(self.folder)
        text = self.configuration.read_text().replace(str(self.folder), "/run/domain")
        self.configuration.write_text(text + "[global]\n" + "".join(f"{key} = {value}\n" for key, value in settings.items()))
        self.start()

        realm = work / "krb5.conf"
        realm.write_text(
            '[libdefaults]\ndefault_realm = CORP.TEST\ndns_canonicalize_hostname = false\nrdns = false\nqualify_shortname = ""\n'
            "[realms]\nCORP.TEST = {\nkdc = 127.0.0.1\n}\n"
        )
        os.environ.update(KRB5_CONFIG=str(realm), KRB5CCNAME=str(work / "tickets"), KRB5RCACHEDIR=str(work))

    def start(self) -> None:
        self.process = serve(["samba", "--foreground", "--model=single", f"--configfile={self.configuration}"], self.folder / "out", 389)

    def tool(self, *words: str) -> None:
        run("samba-tool", *words, f"--configfile={self.configuration}")

    def ldap(self, program: str, *words: str, stdin: str = "") -> str:
        return str(run(program, "-x", "-H", self.URL, "-D", self.ADMINISTRATOR, "-w", PASSWORD, *words, stdin=stdin).stdout)

    def dn(self, name: str) -> str:
        return name if "=" in name else f"CN={name},CN=Users,{self.BASE}"

    def add_users(self, *names: str, has_password: bool = True) -> None:
        secret = base64.b64encode(f'"{PASSWORD}"'.encode("utf-16-le")).decode()
        entries = [f"dn: {self.dn(name)}\nobjectClass: user\nsAMAccountName: {name}\nuserPrincipalName: {name}@corp.test\n" for name in names]
        # 544 is an enabled account that needs no password.
        rest = f"unicodePwd:: {secret}\nuserAccountControl: {self.ENABLED}\n" if has_password else "userAccountControl: 544\n"
        run("ldbadd", "-H", self.folder / "private/sam.ldb", f"--configfile={self.configuration}", stdin="\n".join(entry + rest for entry in entries))

    def add_group(self, name: str, *members: str, kind: int = SECURITY_GROUP) -> None:
        listed = "".join(f"member: {self.dn(member)}\n" for member in members)
        self.ldap("ldapadd", stdin=f"dn: {self.dn(name)}\nobjectClass: group\ngroupType: {kind}\n{listed}")

    def replace(self, name: str, attribute: str, *values: object) -> None:
        lines = "".join(f"{attribute}: {value}\n" for value in values)
        self.ldap("ldapmodify", stdin=f"dn: {self.dn(name)}\nchangetype: modify\nreplace: {attribute}\n{lines}")

    def read(self, name: str, attribute: str) -> str:
        return self.ldap("ldapsearch", "-LLL", "-s", "base", "-b", self.dn(name), attribute).split(f"{attribute}: ")[1].strip()

    def keytab(self, service: str) -> Path:
        file = self.folder / "service.keytab"
        self.add_users("service")
        self.replace("service", "servicePrincipalName", service)
        self.replace("service", "msDS-SupportedEncryptionTypes", 24)
        self.tool("domain", "exportkeytab", str(file), f"--principal={service}")
        return file


class Keycloak:
    """Has the users of the domain, and `own_users` with their groups. It starts in the background."""

    PORT = 18080
    ISSUER = f"http://127.0.0.1:{PORT}/realms/staff"
    KEYS = f"{ISSUER}/protocol/openid-connect/certs"

    def __init__(self, work: Path, archive: str, own_users: dict[str, list[str]]) -> None:
        home = work / "keycloak"
        (home / "data/import").mkdir(parents=True)
        run("tar", "--extract", "--strip-components=1", "--file", archive, "--directory", home)
        (home / "data/import/staff-realm.json").write_text(json.dumps(self.realm(own_users)))

        words = [f"{home}/bin/kc.sh", "start-dev", "--import-realm", "--db=dev-mem", "--http-host=127.0.0.1", f"--http-port={self.PORT}"]
        with (work / "keycloak.log").open("w") as log:
            self.process = subprocess.Popen(words, stdout=log, stderr=log, env={**os.environ, "JAVA_OPTS_APPEND": "-XX:TieredStopAtLevel=1"})

    @staticmethod
    def realm(own_users: dict[str, list[str]]) -> dict[str, Any]:
        def mapper(name: str, config: dict[str, str]) -> dict[str, Any]:
            return {"name": name, "protocol": "openid-connect", "protocolMapper": f"oidc-{name}-mapper", "config": {"access.token.claim": "true", **config}}

        client = {
            "clientId": "ottla",
            "secret": PASSWORD,
            "directAccessGrantsEnabled": True,
            "redirectUris": ["https://localhost:8080/*"],
            "protocolMappers": [
                mapper("audience", {"included.custom.audience": "ottla"}),
                # The ID token lacks the groups, so the console must ask UserInfo.
                mapper("group-membership", {"claim.name": "groups", "full.path": "true", "userinfo.token.claim": "true"}),
            ],
        }
        federation = {
            "vendor": "ad",
            "editMode": "READ_ONLY",
            "connectionUrl": Domain.URL,
            "bindDn": Domain.ADMINISTRATOR,
            "bindCredential": PASSWORD,
            "usersDn": f"CN=Users,{Domain.BASE}",
            "usernameLDAPAttribute": "sAMAccountName",
            "rdnLDAPAttribute": "cn",
            "uuidLDAPAttribute": "objectGUID",
            "userObjectClasses": "user",
        }
        user_name = {"ldap.attribute": ["sAMAccountName"], "user.model.attribute": ["username"], "read.only": ["true"]}
        provider = {
            "name": "domain",
            "providerId": "ldap",
            "config": {key: [value] for key, value in federation.items()},
            "subComponents": {"org.keycloak.storage.ldap.mappers.LDAPStorageMapper": [{"name": "username", "providerId": "user-attribute-ldap-mapper", "config": user_name}]},
        }
        credentials = [{"type": "password", "value": PASSWORD}]
        return {
            "realm": "staff",
            "enabled": True,
            "accessTokenLifespan": 1800,
            "requiredActions": [{"alias": "VERIFY_PROFILE", "providerId": "VERIFY_PROFILE", "enabled": False}],
            "clients": [client],
            "groups": [{"name": name} for name in {group for groups in own_users.values() for group in groups}],
            "users": [{"username": name, "enabled": True, "groups": groups, "credentials": credentials} for name, groups in own_users.items()],
            "components": {"org.keycloak.storage.UserStorageProvider": [provider]},
        }

    def wait(self) -> None:
        def is_up() -> bool:
            assert self.process.poll() is None, "Keycloak has ended"
            return bool(listens(self.PORT) and call(opener(), self.KEYS)[0] == 200)

        until(is_up, "Keycloak", 400)

    def token(self, user: str) -> str:
        form = {"grant_type": "password", "client_id": "ottla", "client_secret": PASSWORD, "username": user, "password": PASSWORD}
        with opener().open(f"{self.ISSUER}/protocol/openid-connect/token", urllib.parse.urlencode(form).encode(), 60) as response:
            return str(json.load(response)["access_token"])
