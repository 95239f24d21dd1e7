// SPDX-License-Identifier: Apache-2.0
/** Tests that the results of L2 probes on a real link reach users through events, `status`, `explain` and `doctor`. */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { after, before, test } from 'node:test'
import { deriveMemberlistKeys } from '../../../../src/gossip/crypto.ts'
import { buildGratuitousArp, encodeArpFrame } from '../../../../src/l2/arp.ts'
import { parseIp } from '../../../../src/net/ip.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { formatCondition, SERVICES_PATH, startLeader } from '../../../framework/apiserver/controller-fixture.ts'
import { LAUNCHER, type MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { buildEndpointSlice, buildMetallbObject } from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import {
  MEMBERLIST_SECRET,
  MemberlistFixture,
  NODE_NAMES,
} from '../../../framework/apiserver/speaker-memberlist-fixture.ts'
import { waitForObject, waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { mention } from '../../../framework/mention.ts'
import { EthernetTap } from '../../../framework/netns/network-namespace.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'
import { run } from '../../../framework/netns/run-command.ts'
import { GossipMemberProcess } from '../../interop/gossip-member.ts'

/** Allows for a busy machine. */
const TIMEOUT_MS = 40_000
let fixture: MemberlistFixture
let controller: MetallbProcess

before(async () => {
  fixture = await MemberlistFixture.create()
  await fixture.fixNodeAddresses()
  for (const [at, node] of NODE_NAMES.entries()) {
    await run(['ip', '-n', node, 'address', 'add', `192.0.2.25${at}/24`, 'dev', 'eth0'])
  }
  controller = await startLeader(fixture.server.createKubeconfig('controller'))
  for (const node of NODE_NAMES) await fixture.startSpeaker(node)
})
after(async () => {
  await controller.stop()
  await fixture.close()
})

/** Repeats a CLI command until its output, joined into one line, matches. Returns its exit status. */
async function waitForCliOutput(expected: RegExp, ...command: readonly string[]): Promise<number | null> {
  let printed = ''
  const attempt = () =>
    new Promise<{ status: number | null } | undefined>((resolve) => {
      const child = execFile(LAUNCHER, [...command, '--kubeconfig', fixture.server.kubeconfig], (_, out, err) => {
        printed = (out + err).replaceAll(/\s+/g, ' ')
        resolve(expected.test(printed) ? { status: child.exitCode } : undefined)
      })
    })
  return (await pollUntil(attempt, () => `${command.join(' ')} prints ${printed}`, TIMEOUT_MS)).status
}

test("status, explain and doctor report an external host that responds for a Service's address, until the conflict ends", async () => {
  const address = await fixture.createServiceOwnedBy('web', 'node-1')
  await fixture.client.run(['ip', 'address', 'add', `${address}/32`, 'dev', 'lo'])
  const selector = encodeURIComponent('involvedObject.name=web,reason=AddressConflict')
  await waitForObjects(fixture.server.client, `/api/v1/namespaces/default/events?fieldSelector=${selector}`, {
    holds: ({ size }) => size > 0,
    what: 'an AddressConflict event exists',
    deadlineMs: TIMEOUT_MS,
  })

  const conflict = [address, `host ${fixture.client.config.mac}`, 'interface eth0', 'node-2'] as const
  const inStatus = mention(...conflict, `default/web ${address} Conflict`, 'LAYER 2 1 failed')
  assert.equal(await waitForCliOutput(inStatus, 'status'), 1)
  assert.equal(await waitForCliOutput(mention(...conflict), 'explain', 'service', 'default/web'), 1)
  assert.equal(await waitForCliOutput(mention('✗ ARP/NDP replies', ...conflict), 'doctor'), 1)

  await fixture.client.run(['ip', 'address', 'del', `${address}/32`, 'dev', 'lo'])
  await waitForCliOutput(/SERVICES 1 Announced LAYER 2 1 verified/i, 'status')
  await waitForCliOutput(mention('announced by', 'node-1 verified'), 'explain', 'service', 'default/web')
})

test("doctor only notes a claim from an unknown MAC address just after MetalLB's speaker has left the memberlist", async (t) => {
  // Like MetalLB's speaker, this member has no metadata.
  const key = deriveMemberlistKeys(Buffer.from(MEMBERLIST_SECRET)).padded
  const upstream = await GossipMemberProcess.start(fixture.client, createScratchDirectory('upstream'), { key })
  t.after(() => upstream.kill())
  assert.equal(await upstream.joinAddresses('192.168.1.11', '192.168.1.12'), 2)
  await upstream.leave()

  // An unknown MAC address keeps claiming the address of a Service.
  const [address, mac] = [await fixture.createServiceOwnedBy('dmz', 'node-1'), '02:00:00:00:01:c8']
  const tap = new EthernetTap('switch')
  await tap.ready
  const frame = encodeArpFrame(buildGratuitousArp('request', Number(parseIp(address)?.bits), mac))
  const claims = setInterval(() => tap.send(frame), 300)

  try {
    await waitForCliOutput(mention(mac, address, 'unidentifiedResponder'), 'doctor')
    await waitForCliOutput(new RegExp(`^(?!.*${mac}.*addressConflict).*SERVICES 2 Announced`), 'status')

    const selector = encodeURIComponent('involvedObject.name=dmz,type=Warning')
    const events = await fixture.server.client.get(`/api/v1/namespaces/default/events?fieldSelector=${selector}`)
    assert.deepEqual(events['items'], [])
  } finally {
    clearInterval(claims)
    await tap.close()
  }
})

const reportsAnnounceFailed = (web?: Manifest) => formatCondition(web, 'Announced') === 'False announceFailed'

test('a Service reports within 15 s that no node has the advertised interface, despite constant EndpointSlice churn', async () => {
  const { client } = fixture.server
  const sinceMs = performance.now()
  await applyManifests(client, [buildMetallbObject('L2Advertisement', 'lan', { interfaces: ['enp0s3'] })])
  const churn = setInterval(
    () => void applyManifests(client, [buildEndpointSlice('web', [NODE_NAMES[Date.now() % 2] ?? ''])]),
    700,
  )

  try {
    const web = await waitForObject(
      client,
      { path: SERVICES_PATH, name: 'web' },
      reportsAnnounceFailed,
      'web reports announceFailed',
    )
    assert.ok(performance.now() - sinceMs < 15_000)
    assert.match(
      JSON.stringify(web?.['status']),
      mention('interface enp0s3', 'interfaces of node', 'eth0', 'spec.interfaces'),
    )
  } finally {
    clearInterval(churn)
  }
})
