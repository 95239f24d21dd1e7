// SPDX-License-Identifier: Apache-2.0
/** Builds the commands of the two containers of the control-plane Pod, each with the capabilities of its container. */
import { join } from 'node:path'
import { CONTROL_PLANE_COMMAND } from '../../../src/model/node/control-plane.ts'

export type ControlPlaneCommandOptions = Readonly<{
  node: string
  address: string
  peers: readonly string[]
  /** Returns the path of the node's key directory (`key`), state directory (`state`) or agent socket. */
  resolveFile(name: string): string
  flags: readonly string[]
  agentBinary?: string
}>

const ROOT = join(import.meta.dirname, '../../..')

export function buildControlPlaneCommands(
  options: ControlPlaneCommandOptions,
): Readonly<Record<'speaker' | 'nftables-agent', readonly string[]>> {
  const socket = options.resolveFile('agent.socket')
  const agent = [
    options.agentBinary ?? join(ROOT, 'build/native/nftables-agent'),
    '--control-plane',
    `--socket=${socket}`,
  ]

  return {
    'nftables-agent': ['setpriv', '--bounding-set=-all,+net_admin', ...agent],
    speaker: [
      'setpriv',
      '--bounding-set=-all,+net_raw',
      join(ROOT, 'bin/metallb'),
      CONTROL_PLANE_COMMAND,
      `--address=${options.address}`,
      `--peers=${options.peers.join(',')}`,
      `--node-name=${options.node}`,
      `--key-dir=${options.resolveFile('key')}`,
      `--state-dir=${options.resolveFile('state')}`,
      `--nftables-agent-socket=${socket}`,
      ...options.flags,
    ],
  }
}
