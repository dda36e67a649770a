"""The settings of a secured cluster and its clients: TLS, PLAIN and ACLs. A user's password is its name with `-secret`."""

from typing import Any

CERTIFICATES = "certificates"
AUTHORITY = f"{CERTIFICATES}/ca.pem"


def login(user: str) -> str:
    return f'org.apache.kafka.common.security.plain.PlainLoginModule required username="{user}" password="{user}-secret"'


def node_settings(address: str) -> dict[str, str]:
    """The user of the clients, `shop`, has only the permissions that ACLs give it."""
    users = " ".join(f'user_{user}="{user}-secret"' for user in ["node", "admin", "shop"])
    return {
        "listener.security.protocol.map": "SASL_SSL:SASL_SSL,CONTROLLER:SASL_SSL",
        "inter.broker.listener.name": "SASL_SSL",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": f"{CERTIFICATES}/{address}.pem",
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": AUTHORITY,
        "sasl.enabled.mechanisms": "PLAIN",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "sasl.mechanism.controller.protocol": "PLAIN",
        "listener.name.sasl_ssl.plain.sasl.jaas.config": f"{login('node')} {users};",
        "listener.name.controller.plain.sasl.jaas.config": f"{login('node')} {users};",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:node;User:admin",
    }


def tool_settings() -> dict[str, str]:
    return {
        "security.protocol": "SASL_SSL",
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": AUTHORITY,
        "sasl.mechanism": "PLAIN",
        "sasl.jaas.config": f"{login('admin')};",
    }


def librdkafka_settings(servers: str, authority: str, user: str) -> dict[str, Any]:
    """Without an authority, the client uses no security."""
    if not authority:
        return {"bootstrap.servers": servers}

    return {
        "bootstrap.servers": servers,
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": authority,
        "sasl.mechanism": "PLAIN",
        "sasl.username": user,
        "sasl.password": f"{user}-secret",
    }
