"""An MQTT device for each node, and a subscriber of all devices. All use QoS 1, keep their sessions, and go to the next node
when a connection ends.

Usage: devices.py PORT PAUSE_MS HOST...
"""

import functools
import itertools
import sys
import threading
import time

import paho.mqtt.client as mqtt
from history import finishing, run, say, value

KEEP_ALIVE_SECONDS = 3
UNANSWERED_MAX = 10

port, pause_ms = map(int, sys.argv[1:3])
hosts = sys.argv[3:]
subscribed = threading.Event()
publishing = set(range(len(hosts)))
lock = threading.Lock()


def connected_turns(client, first):
    """Keeps the client connected, and yields whenever it is."""
    for host in itertools.cycle(hosts[first:] + hosts[:first]):
        accepted = []
        client.on_connect = lambda client, data, flags, reason, properties: accepted.append(not reason.is_failure)
        try:
            client.connect(host, port, KEEP_ALIVE_SECONDS)
            while client.loop(0.1) == mqtt.MQTT_ERR_SUCCESS:
                if any(accepted):
                    yield
        except OSError:
            pass
        time.sleep(0.1)


def session(name):
    client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, client_id=name, clean_session=False)
    client.connect_timeout = 1
    return client


def publish(lane):
    subscribed.wait()
    client = session(f"device-{lane}")
    unanswered = {}
    client.on_publish = lambda client, data, mid, reason, properties: say("acknowledged mqtt", lane, unanswered.pop(mid), -1)
    number, due = 0, 0
    for _ in connected_turns(client, lane):
        if finishing.is_set():
            if not unanswered:
                break
        elif time.monotonic() >= due and len(unanswered) < UNANSWERED_MAX:
            number, due = number + 1, time.monotonic() + pause_ms / 1000
            say("sent mqtt", lane, number)
            unanswered[client.publish(f"devices/{lane}", value("mqtt", lane, number), qos=1).mid] = number
    with lock:
        publishing.remove(lane)
        if not publishing:
            say("finished mqtt")


def subscribe():
    client = session("subscriber")
    arrivals = itertools.count()
    client.on_message = lambda client, data, message: say("read mqtt-subscriber 0", next(arrivals), message.payload.decode())
    client.on_subscribe = lambda client, data, mid, reasons, properties: reasons[0].is_failure or subscribed.set()
    due = 0
    # It subscribes only until that is confirmed: from then on the session must have the subscription.
    for _ in connected_turns(client, 0):
        if not subscribed.is_set() and time.monotonic() >= due:
            due = time.monotonic() + 5
            client.subscribe("devices/#", qos=1)


run(subscribe, *(functools.partial(publish, lane) for lane in range(len(hosts))))
