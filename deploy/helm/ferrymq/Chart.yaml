apiVersion: v2
name: ferrymq
description: A FerryMQ cluster with one queue manager per pod
version: 0.3.0
appVersion: 0.3.0
kubeVersion: ">=1.25.0-0"
