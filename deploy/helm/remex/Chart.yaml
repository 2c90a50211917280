apiVersion: v2
name: remex
description: Remex, a highly available key/value store for configuration and coordination
type: application
version: 0.7.0
appVersion: 0.7.0
# The preStop hook uses the action `sleep`, and the upgrade guard is a ValidatingAdmissionPolicy.
kubeVersion: ">=1.30.0-0"
