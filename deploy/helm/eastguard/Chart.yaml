apiVersion: v2
name: eastguard
description: A distributed, partitioned, replicated log without a controller
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.27.0-0"
