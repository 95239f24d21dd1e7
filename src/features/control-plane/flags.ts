// SPDX-License-Identifier: Apache-2.0
/** Defines the flags of the control-plane speaker, which provides a virtual IP (VIP) for the Kubernetes API server. */

import { COMMON_FLAGS, SPEAKER_FLAGS } from '../../flags/daemon-flags.ts'
import {
  defineBooleanFlag,
  defineIntegerFlag,
  defineListenPortFlag,
  defineStringFlag,
  defineStringListFlag,
} from '../../flags/flag-types.ts'
import type { FlagValues } from '../../flags/parse.ts'
import {
  CONTROL_PLANE_KEY_DIRECTORY,
  CONTROL_PLANE_PORTS,
  CONTROL_PLANE_STATE_DIRECTORY,
} from '../../model/node/control-plane.ts'

/** Leaves room for the proxies of the VIP's other ports, which use the following numbers. */
export const MAX_PROXY_PORT = 65_500

export const CONTROL_PLANE_FLAGS = {
  address: defineStringFlag({ help: 'the VIP: an unused IP address in the network of the nodes', defaultValue: '' }),
  peers: defineStringListFlag({
    help: 'comma-separated IP addresses of the control-plane nodes; a node that is not listed can still join',
    defaultValue: [],
  }),
  ports: defineStringListFlag({
    help: 'comma-separated TCP ports of the VIP, each PORT or PORT:TARGET_PORT; the first is the API server’s; default: 6443',
    defaultValue: ['6443'],
  }),
  migrate: defineBooleanFlag({
    help: 'wait while keepalived or kube-vip has the VIP, and take it over as soon as they release it',
    defaultValue: false,
  }),
  'node-name': defineStringFlag({
    help: 'name of this node; default: the host name',
    defaultValue: '',
    env: 'METALLB_NODE_NAME',
  }),
  'key-dir': defineStringFlag({
    help: 'directory that contains the memberlist key, in the file secretkey',
    defaultValue: CONTROL_PLANE_KEY_DIRECTORY,
  }),
  'state-dir': defineStringFlag({
    help: 'directory in which this node records that it has joined the VIP; it must survive a reboot',
    defaultValue: CONTROL_PLANE_STATE_DIRECTORY,
  }),
  'ml-bindport': defineListenPortFlag({
    help: 'memberlist TCP and UDP port; must be the same on all nodes',
    defaultValue: CONTROL_PLANE_PORTS.memberlist,
  }),
  'l2-bfd-port': defineListenPortFlag({
    help: 'UDP port for BFD between the nodes',
    defaultValue: CONTROL_PLANE_PORTS.bfd,
  }),
  'l2-bfd-interval': {
    ...SPEAKER_FLAGS['l2-bfd-interval'],
    help: 'interval of BFD packets between control-plane speakers; the VIP moves after four missed packets; 0 leaves the detection to the memberlist; default: 100ms',
  },
  'proxy-port': defineIntegerFlag({
    help: 'first TCP port of the proxy to the API servers of other nodes; each further port of the VIP uses the next one',
    defaultValue: CONTROL_PLANE_PORTS.proxy,
    min: 1,
    max: MAX_PROXY_PORT,
  }),
  port: defineIntegerFlag({
    help: 'port for /metrics and /status; 0 disables it',
    defaultValue: CONTROL_PLANE_PORTS.metrics,
    min: 0,
    max: 65_535,
  }),
  'health-probe-port': defineIntegerFlag({
    help: 'port for /healthz and /readyz, on 127.0.0.1 only; 0 disables it',
    defaultValue: CONTROL_PLANE_PORTS.health,
    min: 0,
    max: 65_535,
  }),
  'nftables-agent-socket': SPEAKER_FLAGS['nftables-agent-socket'],
  'log-level': COMMON_FLAGS['log-level'],
}

export type ControlPlaneFlags = FlagValues<typeof CONTROL_PLANE_FLAGS>
