"""Stands before the store, and makes it as slow as S3. Usage: zones_store.py PORT PORT_OF_STORE

Prints the method of each request for an object. While the file `vanish` exists, it deletes a tenth of the objects before their download.
"""

import asyncio
import random
import re
import sys
from contextlib import suppress
from pathlib import Path

PORT, STORE_PORT = map(int, sys.argv[1:])
DELAYS = {b"PUT": 0.1, b"GET": 0.03}


async def delete(path: bytes) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", STORE_PORT)
    writer.write(b"DELETE %s HTTP/1.1\r\nHost: store\r\nConnection: close\r\n\r\n" % path)
    await reader.read()
    writer.close()
    print("VANISHED", flush=True)


async def pass_requests(client: asyncio.StreamReader, store: asyncio.StreamWriter) -> None:
    while True:
        head = await client.readuntil(b"\r\n\r\n")
        length = re.search(rb"(?im)^content-length: *(\d+)", head)
        body = await client.readexactly(int(length[1]) if length else 0)
        method, path, _ = head.split(b" ", 2)
        if b"/ottla-zones/" in path:
            print(method.decode(), flush=True)
            if method == b"GET" and Path("vanish").exists() and random.random() < 0.1:
                await delete(path)
        await asyncio.sleep(DELAYS.get(method, 0))
        store.write(head + body)
        await store.drain()


async def pass_responses(store: asyncio.StreamReader, client: asyncio.StreamWriter) -> None:
    while data := await store.read(1 << 20):
        client.write(data)
        await client.drain()


async def serve(from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        from_store, to_store = await asyncio.open_connection("127.0.0.1", STORE_PORT, limit=1 << 20)
        tasks = [asyncio.create_task(pass_requests(from_client, to_store)), asyncio.create_task(pass_responses(from_store, to_client))]
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        to_store.close()
    to_client.close()


async def main() -> None:
    await (await asyncio.start_server(serve, "0.0.0.0", PORT, limit=1 << 20)).serve_forever()


asyncio.run(main())
