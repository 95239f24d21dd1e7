// SPDX-License-Identifier: Apache-2.0
/**
 * Runs many memberlist members in one process, each with a separate address and without BFD. The argument is a JSON
 * list of names and addresses, whose first entry is an external member to join. Prints `complete` once every member
 * sees nearly all others, because a missed update only arrives with the next push/pull, a minute later.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { LAN } from '../../src/gossip/config.ts'
import { type Gossip, openGossip } from '../../src/gossip/session.ts'
import { systemClock } from '../../src/lib/clock.ts'
import { createLog } from '../../src/lib/log.ts'
import { openNetwork } from '../../src/os/network.ts'
import { encodeMetadata } from '../../src/programs/speaker/ring/ring-metadata.ts'
import { PLAIN_SPEAKER } from './failover-metadata.ts'

const PORT = 7946
const MOST_UNSEEN = 3

type Named = Readonly<{ name: string; address: string }>

async function open({ name, address }: Named): Promise<Gossip> {
  return await openGossip({
    name,
    bind: { address, port: PORT },
    config: LAN,
    key: null,
    label: '',
    meta: encodeMetadata(PLAIN_SPEAKER),
    network: openNetwork(),
    clock: systemClock,
    random: Math.random,
    log: createLog('none'),
  })
}

const everybody: Named[] = JSON.parse(process.argv[2] ?? '[]')
const [other, ...own] = everybody
if (!other) throw new Error('expected a JSON list of members as the first argument')
const members: Gossip[] = []
for (const named of own) members.push(await open(named))
for (const member of members) await member.join([{ address: other.address, port: PORT }])
const seesNearlyAll = (member: Gossip) =>
  member.members().filter(({ state }) => state === 'alive').length >= everybody.length - MOST_UNSEEN
while (!members.every(seesNearlyAll)) await sleep(50)
process.stdout.write('complete\n')
