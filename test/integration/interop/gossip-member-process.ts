// SPDX-License-Identifier: Apache-2.0
/**
 * Child process that runs one member of this project's memberlist implementation, controlled over IPC. gossip-member.ts
 * starts it.
 */
import { Keyring } from '../../../src/gossip/keyring.ts'
import {
  type Memberlist,
  type MemberlistCounters,
  type MemberView,
  startMemberlist,
} from '../../../src/gossip/memberlist.ts'
import type { MemberlistOptions } from '../../../src/gossip/memberlist-options.ts'
import { runInBackground } from '../../../src/lib/background-task.ts'
import { systemClock } from '../../../src/lib/clock.ts'
import { createLog } from '../../../src/lib/log.ts'
import type { SocketAddress } from '../../../src/net/socket-interfaces.ts'
import { createLinuxSocketFactory } from '../../../src/os/memberlist-sockets.ts'

export type GossipMemberOptions = Pick<
  MemberlistOptions,
  'name' | 'bind' | 'config' | 'key' | 'label' | 'meta' | 'known' | 'versions'
> &
  /** A secret replaces `key` with a keyring, which cannot be sent to another process. */
  Readonly<{ secret?: Uint8Array }>
export type GossipCommand =
  | Readonly<{ type: 'open'; plan: GossipMemberOptions }>
  | Readonly<{ type: 'join'; peers: readonly SocketAddress[] }>
  | Readonly<{ type: 'members' | 'counters' | 'close' | 'leave' }>
  | Readonly<{ type: 'setMeta'; meta: Uint8Array }>
  | Readonly<{ type: 'declareDead'; name: string }>
export type GossipRequest = GossipCommand & Readonly<{ id: number }>
export type GossipCommandResult = Readonly<{
  joined?: number
  members?: readonly MemberView[]
  counters?: MemberlistCounters
}>
/** IPC message to the parent: the result of a command, or a state change of another member. */
export type GossipProcessMessage =
  | Readonly<{ type: 'answer'; id: number; answers: GossipCommandResult }>
  | Readonly<{ type: 'change'; member: MemberView }>

/** Long enough to broadcast the leave message on a lossless network. */
const LEAVE_TIMEOUT_MS = 1000

let gossip: Memberlist | undefined

async function handleCommand(command: GossipCommand): Promise<GossipCommandResult> {
  if (command.type === 'open') {
    gossip = await startMemberlist(buildGossipOptions(command.plan))
    gossip.listen({ onChange: (member) => sendToParent({ type: 'change', member }), hasProofOfLife: () => false })
    return {}
  }
  if (!gossip) throw new Error(`${command.type} before open`)
  switch (command.type) {
    case 'join':
      return { joined: await gossip.join(command.peers) }
    case 'members':
      return { members: gossip.members() }
    case 'counters':
      return { counters: gossip.counters() }
    case 'setMeta':
      gossip.setMeta(command.meta)
      return {}
    case 'declareDead':
      gossip.declareDead(command.name)
      return {}
    case 'leave':
      await gossip.leave(LEAVE_TIMEOUT_MS)
      return {}
    case 'close':
      gossip.close()
      return {}
  }
}

function buildGossipOptions({ secret, ...plan }: GossipMemberOptions): MemberlistOptions {
  return {
    ...plan,
    ...(secret && { key: new Keyring(secret, systemClock) }),
    network: createLinuxSocketFactory(),
    clock: systemClock,
    random: Math.random,
    log: createLog('info'),
  }
}

function sendToParent(message: GossipProcessMessage): void {
  process.send?.(message)
}

async function handleRequest({ id, ...command }: GossipRequest): Promise<void> {
  sendToParent({ type: 'answer', id, answers: await handleCommand(command) })
}

process.on('message', (request: GossipRequest) => runInBackground('order', handleRequest(request)))
process.on('disconnect', () => process.exit(0))
