"""Publishes a message with each QoS over MQTT and one over Kafka, and prints what a subscriber gets, as TOPIC QOS PAYLOAD.

Usage: mqtt.py PORT VERSION TRANSPORT BOOTSTRAP, where VERSION is 3 for 3.1, 4 for 3.1.1, or 5, and TRANSPORT is tcp or websockets.
"""

import queue
import sys

import paho.mqtt.client as mqtt
from confluent_kafka import Producer

port, version, transport, bootstrap = int(sys.argv[1]), int(sys.argv[2]), sys.argv[3], sys.argv[4]
prefix = f"check/{version}-{transport}"
arrived = queue.Queue()


def client(name):
    made = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, client_id=name, protocol=version, transport=transport)
    made.connect("127.0.0.1", port)
    made.loop_start()
    return made


subscriber = client(f"subscriber-{version}")
subscribed = queue.Queue()
subscriber.on_subscribe = lambda client, data, mid, reasons, properties: subscribed.put(reasons)
subscriber.on_message = lambda client, data, message: arrived.put(message)
subscriber.subscribe(f"{prefix}/#", qos=2)
subscribed.get(timeout=30)
publisher = client(f"publisher-{version}")
for qos in range(3):
    publisher.publish(f"{prefix}/{qos}", f"message {qos}", qos=qos).wait_for_publish(30)
producer = Producer({"bootstrap.servers": bootstrap})
producer.produce("mqtt", key=f"{prefix}/kafka", value="a record")
producer.flush()
messages = [arrived.get(timeout=30) for _ in range(4)]
for line in sorted(f"{message.topic} {message.qos} {message.payload.decode()}" for message in messages):
    print(line, flush=True)
for made in (subscriber, publisher):
    made.disconnect()
