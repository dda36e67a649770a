"""What the Python clients share: they print their history in the lines of history.rs, and finish when standard input ends."""

import json
import os
import sys
import threading

finishing = threading.Event()


def say(*words):
    """Prints a line by a single write, so that the lines of threads do not mix."""
    os.write(1, (" ".join(str(word) for word in words).replace("\n", " ") + "\n").encode())


def value(producer, lane, number):
    return json.dumps({"PRODUCER": producer, "LANE": lane, "NUMBER": number})


def run(*jobs):
    for job in jobs:
        threading.Thread(target=job).start()
    sys.stdin.read()
    finishing.set()
