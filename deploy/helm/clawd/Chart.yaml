apiVersion: v2
name: clawd
description: A rate limiter and key-value store for AI agents; every node an equal peer
type: application
version: 0.11.0
appVersion: 0.11.0
kubeVersion: ">=1.27.0-0"
