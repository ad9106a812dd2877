apiVersion: v2
name: ringhold
description: A Ringhold cluster, a replicated in-memory cache for Node.js and Redis clients
type: application
version: 0.12.0
appVersion: 0.12.0
