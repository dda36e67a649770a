apiVersion: v2
name: ottla
description: A cluster of Ottla, for the clients of Apache Kafka
type: application
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.28.0-0"
