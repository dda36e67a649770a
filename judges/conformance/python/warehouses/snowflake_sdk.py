"""Has Snowflake's own SDK write to the mock, which so must speak the protocol that the SDK speaks.

It takes the arguments of an engine. The second port must be 443, since the SDK accepts no other from the route for the host.
"""

import base64
import os
import ssl
import subprocess
import threading
from typing import Any

from serving import Answer, Blow, Request
from snowflake_engine import ACCOUNT, ROLE, USER, Snowflake
from snowflake_tables import DATABASE, SCHEMA

HOST = "127.0.0.1"


class WithSdkRoutes(Snowflake):
    """The SDK also asks where it could stage large requests. It sends small ones as the documented API has them."""

    def answer(self, request: Request) -> Answer:
        if not request.path.endswith(":pipe-info"):
            return super().answer(request)
        self.check_token(request)
        place = {"location_type": "S3", "bucket_name": "stage", "path_prefix": "p/", "location": "stage/p/", "path": "p/", "region": "us-east-1"}
        keys = dict.fromkeys(["AWS_KEY_ID", "AWS_SECRET_KEY", "AWS_TOKEN"], "test")
        stage = {**place, "storage_endpoint": HOST, "end_point": HOST, "use_s3_regional_url": False, "expiry_time_ms": 2**42, "creds": keys}
        encryption = {"pipe_key": base64.b64encode(bytes(32)).decode(), "pipe_key_id": "1", "diversifier": "d"}
        return Answer(200, {"rowset_stage_location": stage, "durable_stage_location": stage, "pipe_encryption_info": encryption, "parameter_overrides": {}})


def serve_https(mock: Snowflake) -> None:
    def certificate(name: str, *options: str) -> None:
        key = ["-newkey", "rsa:2048", "-nodes", "-keyout", f"{name}.key"]
        command = ["openssl", "req", "-x509", *key, "-subj", f"/CN={name}", "-out", f"{name}.pem", *options]
        subprocess.run(command, check=True, capture_output=True, cwd=mock.directory)

    certificate("ca", "-addext", "keyUsage=critical,keyCertSign")
    certificate("mock", "-CA", "ca.pem", "-CAkey", "ca.key", "-addext", f"subjectAltName=IP:{HOST}", "-addext", "basicConstraints=CA:FALSE")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(mock.directory / "mock.pem", mock.directory / "mock.key")
    server = mock.server(mock.second_port)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()


def main() -> None:
    mock = WithSdkRoutes()
    mock.host = HOST
    mock.data.run(["create table orders (id number(10, 0), note varchar)"], [])
    serve_https(mock)
    # Without these, the SDK asks the machine in which cloud it is.
    clouds = {"GCE_METADATA_HOST": HOST, "AWS_ENDPOINT_URL": f"https://{HOST}", "AWS_EC2_METADATA_DISABLED": "true"}
    os.environ.update({"SSL_CERT_FILE": str(mock.directory / "ca.pem"), **clouds})
    from snowflake.ingest.streaming import StreamingIngestClient

    def open_channel() -> Any:
        login = {"account": ACCOUNT, "user": USER, "role": ROLE, "url": f"https://{HOST}", "private_key": mock.logins.private_key()}
        client = StreamingIngestClient("judge", DATABASE, SCHEMA, "ORDERS-STREAMING", properties=login)
        return client, *client.open_channel("shop_orders_0")

    client, channel, status = open_channel()
    assert status.latest_committed_offset_token is None, status
    # The SDK gets over these by itself, if the mock words them as the service does.
    for number, blow in enumerate([None, Blow.THROTTLE, Blow.OUTAGE, Blow.EXPIRY]):
        if blow:
            mock.arm(blow, "rows")
        channel.append_row({"ID": number, "NOTE": "größe"}, str(number))
        channel.wait_for_commit(lambda token, wanted=str(number): token == wanted, timeout_seconds=25)
    other_client, _, status = open_channel()
    assert (status.latest_committed_offset_token, status.rows_inserted_count) == ("3", 4), status
    assert sorted(mock.tables()["ORDERS"][1]) == [(number, "größe") for number in range(4)], mock.tables()

    # The second opening has fenced the first.
    channel.append_row({"ID": 9}, "9")
    try:
        channel.wait_for_flush(timeout_seconds=25)
    except Exception as error:
        assert "InvalidChannel" in repr(error) + str(error), error
    else:
        raise AssertionError("a fenced channel has taken a row")
    assert mock.counts() == {"ORDERS": 4}
    for each in (client, other_client):
        each.close(wait_for_flush=False)


if __name__ == "__main__":
    main()
