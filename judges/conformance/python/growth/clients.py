"""Small clients for HTTP, MQTT and PostgreSQL. They read only when asked to, so a thousand can stall in one process."""

import asyncio
import json
import socket
import struct
from typing import Self

from .node import PORTS

RECEIVE_BYTES = 32 << 10


class Client:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader = reader
        self.writer = writer

    @classmethod
    async def to(cls, service: str) -> Self:
        connection = socket.socket(proto=socket.IPPROTO_TCP)
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BYTES)
        connection.setblocking(False)
        await asyncio.get_running_loop().sock_connect(connection, ("127.0.0.1", PORTS[service]))
        return cls(*await asyncio.open_connection(sock=connection, limit=RECEIVE_BYTES))

    def close(self) -> None:
        self.writer.close()


class Http(Client):
    async def begin(self, request: str, body: object = None, header: str = "Accept: */*") -> None:
        """Sends a request such as `GET /`, and reads the head of its response. With HTTP/1.0, the body has no chunks."""
        text = "" if body is None else json.dumps(body)
        head = [f"{request} HTTP/1.0", "Host: localhost", "Content-Type: application/json", f"Content-Length: {len(text)}", header]
        self.writer.write("\r\n".join([*head, "", text]).encode())
        status = await self.reader.readuntil(b"\r\n\r\n")
        assert status[9:10] == b"2", (request, status, await self.reader.read())

    async def part(self) -> bytes:
        return await self.reader.read(1 << 20)


async def call(service: str, request: str, body: object = None, header: str = "Accept: */*") -> bytes:
    client = await Http.to(service)
    await client.begin(request, body, header)
    answer = await client.reader.read()
    client.close()
    return answer


def sized(text: str) -> bytes:
    return struct.pack(">H", len(text)) + text.encode()


class Device(Client):
    """A client of MQTT 3.1.1 with QoS 1."""

    @classmethod
    async def connect(cls, name: str, is_clean: bool = False) -> Self:
        device = await cls.to("mqtt")
        device.send(0x10, sized("MQTT") + bytes([4, 2 * is_clean, 0, 0]) + sized(name))
        assert (await device.receive(0x20))[1] == 0, "the connection is refused"
        return device

    @classmethod
    async def register(cls, name: str, topics: str) -> None:
        """Leaves a session with a subscription."""
        device = await cls.connect(name)
        device.send(0x82, b"\0\1" + sized(topics) + b"\1")
        assert await device.receive(0x90) == b"\0\1\1"
        await device.leave()

    def send(self, kind: int, body: bytes) -> None:
        assert len(body) < 1 << 14
        length = [len(body)] if len(body) < 128 else [len(body) & 127 | 128, len(body) >> 7]
        self.writer.write(bytes([kind, *length]) + body)

    async def receive(self, kind: int) -> bytes:
        head = await self.reader.readexactly(2)
        while head[-1] > 127:
            head += await self.reader.readexactly(1)
        assert head[0] & 0xF0 == kind, head
        return await self.reader.readexactly(sum((byte & 127) << (7 * index) for index, byte in enumerate(head[1:])))

    async def publish(self, topic: str, payload: str) -> None:
        self.send(0x32, sized(topic) + b"\0\1" + payload.encode())
        await self.receive(0x40)

    async def message(self) -> bytes:
        body = await self.receive(0x30)
        start = 2 + int.from_bytes(body[:2])
        self.send(0x40, body[start : start + 2])
        return body[start + 2 :]

    async def leave(self) -> None:
        self.send(0xE0, b"")
        await self.reader.read()
        self.close()


class Postgres(Client):
    async def begin_copy(self, query: str) -> None:
        startup = struct.pack(">I", 3 << 16) + b"user\0test\0\0"
        self.writer.write(struct.pack(">I", 4 + len(startup)) + startup)
        await self.receive(b"Z")

        text = f"COPY ({query}) TO STDOUT\0".encode()
        self.writer.write(b"Q" + struct.pack(">I", 4 + len(text)) + text)
        await self.receive(b"H")

    async def receive(self, wanted: bytes) -> bytes:
        while True:
            kind, length = struct.unpack(">cI", await self.reader.readexactly(5))
            body = await self.reader.readexactly(length - 4)
            assert kind != b"E", body
            if kind == wanted:
                return body
