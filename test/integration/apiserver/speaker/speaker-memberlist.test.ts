// SPDX-License-Identifier: Apache-2.0
/**
 * Tests speakers that form a memberlist in a cluster: discovery, failover and status writes, with and without the API
 * server. The tests run in order.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { buildGratuitousArp, encodeArpFrame } from '../../../../src/l2/arp.ts'
import { DETECTOR_GRACE_MS } from '../../../../src/speaker/membership/config.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { buildService } from '../../../framework/apiserver/object-builders.ts'
import {
  MemberlistFixture,
  NODE_NAMES,
  type NodeName,
  SPEAKER_LABEL_SELECTOR,
} from '../../../framework/apiserver/speaker-memberlist-fixture.ts'
import { type ObjectsByName, waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { monotonicMs } from '../../../framework/netns/arp-claim-log.ts'
import { ArpProber } from '../../../framework/netns/arp-prober.ts'
import { EthernetTap } from '../../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../../framework/netns/poll.ts'
import { run } from '../../../framework/netns/run-command.ts'

/** These speakers have no connection forwarding. The 2 s allow for the detection on a busy machine. */
const MAX_FAILOVER_MS = DETECTOR_GRACE_MS + 2000
const EXTERNAL_HOST_MAC = '02:00:00:00:00:ff'
/** No host has this address. */
const UNUSED_ADDRESS = '192.168.1.99'
let fixture: MemberlistFixture
let prober: ArpProber
/** Address of the Service `web`, for which node-1 is the preferred announcer. */
let address = ''

before(async () => {
  fixture = await MemberlistFixture.create()
  address = await fixture.createServiceOwnedBy('web', 'node-1')
  prober = new ArpProber(fixture.client, [address])
  await prober.waitUntilReady()
})
after(async () => {
  await prober.stop()
  await fixture.close()
})

/** Kills a node's speaker and asserts that the other node takes over in time. */
async function killAndAssertFailover(node: NodeName): Promise<void> {
  const killedMs = monotonicMs()
  await fixture.getSpeaker(node).kill()
  const tookMs = (await prober.waitForTakeover(fixture.getMac(node), killedMs)) - killedMs
  assert.ok(tookMs <= MAX_FAILOVER_MS, `${tookMs} ms`)
}

/** Returns the label selectors with which speakers listed Pods, and the requests that were denied to them. */
function summarizeSpeakerRequests(): { lists: string[]; denied: string[] } {
  const all = fixture.server.readAuditEvents().filter(({ user }) => user.username.endsWith(':speaker'))
  const lists = all.filter(({ verb, objectRef }) => verb === 'list' && objectRef?.resource === 'pods')
  const refused = all.filter(({ responseStatus }) => responseStatus?.code === 403)
  return {
    lists: lists.map(({ requestURI }) => new URL(requestURI, 'https://x').searchParams.get('labelSelector') ?? ''),
    denied: refused.map(({ verb, requestURI }) => `${verb} ${requestURI}`),
  }
}

test('a speaker that restarts while another speaker Pod is unreachable does not rewrite its ServiceL2Status', async () => {
  const lost = await fixture.addPod('node-9', UNUSED_ADDRESS)
  await fixture.startSpeaker('node-1')
  const first = await fixture.waitForL2Status('web', 'node-1')
  await fixture.getSpeaker('node-1').kill()
  await fixture.startSpeaker('node-1')
  await fixture.createServiceOwnedBy('marker', 'node-1') // The marker's status is written after any corrections made at startup.
  await fixture.waitForL2Status('marker', 'node-1')
  assert.equal(
    (await fixture.waitForL2Status('web', 'node-1'))?.metadata.resourceVersion,
    first?.metadata.resourceVersion,
  )
  await fixture.server.client.delete(buildService('marker'))
  await fixture.server.client.delete(lost)
  await fixture.getSpeaker('node-1').stop()
})

test('speakers discover each other by their Pod addresses, with the RBAC permissions of the manifests', async () => {
  await fixture.startSpeaker('node-1')
  await fixture.startSpeaker('node-2')
  await fixture.waitForBfdMesh()
  const { lists, denied } = summarizeSpeakerRequests()
  assert.deepEqual([new Set(lists), denied], [new Set([SPEAKER_LABEL_SELECTOR]), []])
  await prober.waitForSoleOwner(fixture.getMac('node-1'))
  await fixture.waitForL2Status('web', 'node-1')
})

test('the address and its ServiceL2Status fail over when a speaker is killed, and fail back when it restarts', async () => {
  await killAndAssertFailover('node-1')
  await fixture.waitForL2Status('web', 'node-2')
  await fixture.startSpeaker('node-1')
  await prober.waitForSoleOwner(fixture.getMac('node-1'))
  await fixture.waitForL2Status('web', 'node-1')
})

test('in a split, both speakers report it, and only the one that answers has a ServiceL2Status', async () => {
  const waitForSplitReports = (count: number) =>
    waitForObjects(fixture.server.client, '/apis/metallb.io/v1beta1/namespaces/metallb-system/configurationstates', {
      holds: (states) =>
        [...states.values()].filter((state) => /clusterSplit/i.test(JSON.stringify(state))).length === count,
      what: `${count} speakers report a split`,
      deadlineMs: 60_000,
    })
  const nodes = '{ 192.168.1.11, 192.168.1.12 }'
  const rule = `type filter hook forward priority 0; ip saddr ${nodes} ip daddr ${nodes} drop;`
  await fixture.waitForBfdMesh()

  await run(['nft', '-f', '-'], `table bridge split {\nchain forward { ${rule} }\n}`)
  try {
    await waitForSplitReports(2)
    await prober.waitForSoleOwner(fixture.getMac('node-1'))
    await fixture.waitForL2Status('web', 'node-1')
  } finally {
    await run(['nft', 'delete table bridge split'])
  }

  await waitForSplitReports(0)
  await fixture.waitForL2Status('web', 'node-1')
})

test('without the API server, failover works and a restarted speaker rejoins the memberlist through the Node addresses', async () => {
  await fixture.fixNodeAddresses()
  for (const node of NODE_NAMES) {
    const readCheckpoint = () => readFileSync(join(fixture.getRunDirectory(node), 'speaker-state'), 'utf8')
    await waitUntil(
      () => readCheckpoint().includes(address) && readCheckpoint().includes('"192.168.1.12"'),
      `${node} to checkpoint its state`,
      10_000,
    )
  }

  await fixture.server.kill()
  await fixture.getSpeaker('node-2').waitForLog('the API server is unreachable; continuing with the cached objects')
  await killAndAssertFailover('node-1')

  const again = await fixture.startSpeaker('node-1')
  await again.waitForLog(({ msg }) => msg.startsWith('cannot list speaker Pods; falling back to the Node addresses'))
  const { nodes } = await again.waitForLog('joined the memberlist')
  assert.deepEqual(nodes, ['node-2'])
  await prober.waitForSoleOwner(fixture.getMac('node-1'))

  await fixture.server.start()
  await again.waitForLog('the API server answers; its objects replace the last known state')
  await fixture.waitForL2Status('web', 'node-1')
})

test('the speaker records an addressConflict event with the MAC of an external host that claims its address, and keeps announcing', async () => {
  const tap = new EthernetTap('switch')
  await tap.ready
  const number = address.split('.').reduce((all, part) => all * 256 + Number(part), 0)
  const claim = setInterval(
    () => tap.send(encodeArpFrame(buildGratuitousArp('request', number, EXTERNAL_HOST_MAC))),
    300,
  )

  try {
    const selector = encodeURIComponent('involvedObject.name=web,reason=AddressConflict')
    const events: ObjectsByName = await waitForObjects(
      fixture.server.client,
      `/api/v1/namespaces/default/events?fieldSelector=${selector}`,
      { holds: ({ size }) => size > 0, what: 'an AddressConflict event exists' },
    )

    const [event] = events.values()
    assert.match(
      String(getNestedField(event, 'message')),
      new RegExp(`^Another host \\(${EXTERNAL_HOST_MAC}\\) .* Node node-1 has seen that host on interface eth0`),
    )
    assert.equal(getNestedField(event, 'type'), 'Warning')
    const { metadata } = await fixture.server.client.get('/api/v1/namespaces/default/services/web')
    assert.equal(getNestedField(event, 'involvedObject', 'uid'), metadata.uid)
  } finally {
    clearInterval(claim)
    await tap.close()
  }

  await prober.waitForSoleOwner(fixture.getMac('node-1'))
})
