# SPDX-License-Identifier: Apache-2.0
# 0.13.12, 0.14.9, 0.15.3, 0.16.1 or 0.16.2
version: ""
# Tags of our images.
tag: ""
# Native BGP mode: no FRR, and only the speaker's log reports the sessions.
native: false
# What is announced by BGP, and to whom. With frr-k8s, the routes follow the Services instead.
routes: []
routers: []
