// SPDX-License-Identifier: Apache-2.0
/**
 * Runs many memberlist members in one process, each with a separate address and without BFD. The argument is a JSON
 * list of names and addresses, whose first entry is an external member to join. Prints `complete` once every member
 * sees nearly all others, because a missed update only arrives with the next push/pull, a minute later.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { LAN_GOSSIP_CONFIG } from '../../src/gossip/config.ts'
import { type Memberlist, startMemberlist } from '../../src/gossip/memberlist.ts'
import { systemClock } from '../../src/lib/clock.ts'
import { createLog } from '../../src/lib/log.ts'
import { createLinuxSocketFactory } from '../../src/os/memberlist-sockets.ts'
import { encodeSpeakerMetadata } from '../../src/speaker/membership/node-meta.ts'
import { DEFAULT_SPEAKER_METADATA } from './speaker-metadata-fixture.ts'

const PORT = 7946
const MAX_UNSEEN_MEMBERS = 3

type MemberAddress = Readonly<{ name: string; address: string }>

async function startMember({ name, address }: MemberAddress): Promise<Memberlist> {
  return await startMemberlist({
    name,
    bind: { address, port: PORT },
    config: LAN_GOSSIP_CONFIG,
    key: null,
    label: '',
    meta: encodeSpeakerMetadata(DEFAULT_SPEAKER_METADATA),
    network: createLinuxSocketFactory(),
    clock: systemClock,
    random: Math.random,
    log: createLog('none'),
  })
}

const allMembers: MemberAddress[] = JSON.parse(process.argv[2] ?? '[]')
const [externalMember, ...localMembers] = allMembers
if (!externalMember) throw new Error('expected a JSON list of members as the first argument')
const members: Memberlist[] = []
for (const memberAddress of localMembers) members.push(await startMember(memberAddress))
for (const member of members) await member.join([{ address: externalMember.address, port: PORT }])
const seesNearlyAll = (member: Memberlist) =>
  member.members().filter(({ state }) => state === 'alive').length >= allMembers.length - MAX_UNSEEN_MEMBERS
while (!members.every(seesNearlyAll)) await sleep(50)
process.stdout.write('complete\n')
