apiVersion: v2
name: ferrymq
description: A FerryMQ cluster with one queue manager per pod
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.25.0-0"
