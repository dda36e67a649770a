"""Lets devices with a will return while their old connection is still open, and prints what a subscriber gets, as TOPIC PAYLOAD.

Usage: mqtt_takeover.py PORT
"""

import queue
import sys

import paho.mqtt.client as mqtt

port = int(sys.argv[1])


def properties(packet, **values):
    made = mqtt.Properties(packet)
    for name, value in values.items():
        setattr(made, name, value)
    return made


def client(name, clean_start=True, will_delay=None):
    made = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, client_id=name, protocol=mqtt.MQTTv5)
    connected = queue.Queue()
    made.on_connect = lambda *_: connected.put(True)
    if will_delay is not None:
        made.will_set(f"state/{name}", "offline", 1, True, properties(mqtt.PacketTypes.WILLMESSAGE, WillDelayInterval=will_delay))
    made.connect("127.0.0.1", port, clean_start=clean_start, properties=properties(mqtt.PacketTypes.CONNECT, SessionExpiryInterval=600))
    made.loop_start()
    connected.get(timeout=30)
    return made


arrived, subscribed = queue.Queue(), queue.Queue()
watcher = client("watcher")
watcher.on_subscribe = lambda *_: subscribed.put(True)
watcher.on_message = lambda client, data, message: arrived.put(message)
watcher.subscribe("state/#", qos=1)
subscribed.get(timeout=30)
for name, will_delay, clean_start in ("at-once", 0, False), ("resumed", 300, False), ("discarded", 300, True):
    old = client(name, will_delay=will_delay)
    # As after a lost network: the connection stays, and nothing is read or sent.
    old.loop_stop()
    new = client(name, clean_start)
    new.publish(f"state/{name}", "online", 1, True).wait_for_publish(30)
    new.disconnect()
    payload = None
    while payload != "online":
        message = arrived.get(timeout=30)
        payload = message.payload.decode()
        print(message.topic, payload, flush=True)
watcher.disconnect()
