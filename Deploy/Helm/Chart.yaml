apiVersion: v2
name: warbler
description: A replicated Matrix homeserver
type: application
# Packaging replaces both versions with the version of the programs.
version: 0.11.0
appVersion: 0.11.0
kubeVersion: ">=1.30.0-0"
keywords: [matrix, chat]
