// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildLink } from '../../../test/sim/link-builder.ts'
import { MemoryObjects } from '../../../test/sim/memory-objects.ts'
import { SimReflex } from '../../../test/sim/neighbor-reflex.ts'
import { SimLinks } from '../../../test/sim/wire.ts'
import { ringView } from '../../../test/speaker/ring-view.ts'
import { Responder } from '../../l2/responder.ts'
import { systemClock } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import type { KubeObject, ObjectSource } from '../../lib/object.ts'
import { Configuration } from '../daemon/configuration.ts'
import { textOf } from '../daemon/last-valid.ts'
import { GateTally } from './ring/gate-tally.ts'
import type { Membership } from './ring/membership.ts'
import type { Metadata } from './ring/ring-metadata.ts'
import { type RingMember } from './ring/ring-view.ts'
import { Speaker } from './speaker.ts'

const object = (apiVersion: string, kind: string, name: string, rest: object): KubeObject => {
  const namespace = kind === 'Node' ? '' : apiVersion.startsWith('metallb.io') ? 'metallb-system' : 'default'
  return { apiVersion, kind, metadata: { name, namespace, labels: {}, annotations: {} }, ...rest }
}
const slice = (of: string): KubeObject => {
  const endpoints = [{ addresses: ['10.0.0.1'], nodeName: 'iris1', conditions: { ready: true } }]
  const bare = object('discovery.k8s.io/v1', 'EndpointSlice', `${of}-1`, { endpoints })
  return { ...bare, metadata: { ...bare.metadata, labels: { 'kubernetes.io/service-name': of } } }
}
const service = (name: string, ip: string): KubeObject => {
  const spec = { type: 'LoadBalancer', ports: [{ port: 80 }] }
  return object('v1', 'Service', name, { spec, status: { loadBalancer: { ingress: [{ ip }] } } })
}
const WORLD = [
  object('metallb.io/v1beta1', 'IPAddressPool', 'a', { spec: { addresses: ['10.20.30.0/24'] } }),
  object('metallb.io/v1beta1', 'L2Advertisement', 'a', { spec: {} }),
  object('v1', 'Node', 'iris1', {}),
  object('v1', 'Node', 'iris2', {}),
  slice('web'),
  // iris2 wins MetalLB's election for this address.
  service('web', '10.20.30.1'),
]
const LINKS = new SimLinks([buildLink()])

const settle = async () => {
  for (let turn = 0; turn < 4; turn++) await new Promise(setImmediate)
}

/** Starts the speaker of iris1 with a fake membership that records its calls in order. */
async function rig(
  world: readonly KubeObject[] = WORLD,
  given: Partial<ObjectSource> = {},
  kept: string | null = null,
) {
  const api = new MemoryObjects()
  api.apply(...world)
  const reflex = new SimReflex()
  const notes: string[] = []
  const log = createLog('info', () => {})
  let members: readonly RingMember[] | null = null
  const tally = new GateTally()
  const owned = () => reflex.counters().addresses.length
  const planned: string[] = []
  const joining = Promise.withResolvers<void>()
  const listeners: (() => void)[] = []
  const responder = new Responder({ reflex, links: LINKS, clock: systemClock, log, excludeInterfaces: [] })
  const membership: Membership = {
    claims: responder,
    onChange: (listener) => listeners.push(listener),
    planned: ({ key }) => planned.push(key),
    claimed: () => Promise.resolve(),
    view: () => members && ringView(members, tally),
    takeRechecked: () => tally.takeChanged().flatMap((gate) => (gate === '8080/' ? 'default/web' : [])),
    join: async () => {
      notes.push(`join, owns ${owned()}`)
      await joining.promise
    },
    announces: () => notes.push(`announces, owns ${owned()}`),
    configured: () => notes.push('configured'),
    resync: async () => void notes.push('resync'),
    leave: async () => {
      await new Promise(setImmediate)
      notes.push(`left, owns ${owned()}`)
    },
    close: () => notes.push('closed'),
  }
  const options = {
    namespace: 'metallb-system',
    node: 'iris1',
    classes: [],
    ignoreExcludeLabel: false,
    drainOnCordon: false,
  }
  const speaker: Speaker = new Speaker({
    source: { ...api.open(), ...given },
    responder,
    log,
    ...options,
    membership,
    recall: () => Promise.resolve(kept),
  })
  const started = speaker.start()
  const meet = async (...names: readonly (string | RingMember)[]) => {
    members = names.map((name) => (typeof name === 'string' ? { name, metadata: null } : name))
    for (const tell of listeners) tell()
    await settle()
  }
  return { api, planned, speaker, started, reflex, notes, owned, meet, joined: joining.resolve }
}

test('Speaker announces nothing before the memberlist join, and reports itself as announcing only once it replies', async () => {
  const { speaker, started, notes, meet, joined } = await rig()
  await settle()
  assert.deepEqual(notes, ['configured', 'join, owns 0'])
  await meet('iris1')
  joined()
  await started
  assert.deepEqual(notes.slice(2), ['announces, owns 1'])
  await speaker.stop()
})

test('Speaker with an invalid initial configuration enters the election only once the configuration is valid', async () => {
  const pool = object('metallb.io/v1beta1', 'IPAddressPool', 'a', { spec: { addresses: ['10.20.30.0/99'] } })
  const { api, speaker, started, notes, meet, joined } = await rig([...WORLD.slice(1), pool])
  joined()
  await meet('iris1')
  await started
  assert.deepEqual(notes, ['join, owns 0'])
  api.apply(...WORLD.slice(0, 1))
  await settle()
  assert.deepEqual(notes.slice(1), ['configured', 'announces, owns 1'])
  api.apply(service('web', '10.20.30.2'))
  await settle()
  assert.equal(notes.length, 3)
  await speaker.stop()
})

const ODD = object('metallb.io/v1beta1', 'L2Advertisement', 'z', { spec: { ipAddressPools: ['a', 'a'] } })

test('Speaker does not report itself as announcing while an L2Advertisement has never been valid', async () => {
  const { api, speaker, started, notes, meet, joined } = await rig([...WORLD, ODD])
  joined()
  await meet('iris1')
  await started
  assert.deepEqual(notes, ['configured', 'join, owns 0'])
  assert.match(speaker.obstacle ?? '', /^L2Advertisement z /)
  api.delete('L2Advertisement', 'metallb-system', 'z')
  await settle()
  assert.equal(notes.at(-1), 'announces, owns 1')
  await speaker.stop()
})

test('Speaker falls back to the last known good configuration at startup and reports itself as announcing', async () => {
  const before = new Configuration('metallb-system')
  for (const one of WORLD) before.apply({ type: 'applied', object: one })
  before.reload()
  const { speaker, started, notes, meet, joined } = await rig([...WORLD, ODD], {}, textOf(before.valid))
  joined()
  await meet('iris1')
  await started
  assert.equal(speaker.obstacle, null)
  await speaker.configured
  assert.equal(notes.at(-1), 'announces, owns 1')
  await speaker.stop()
})

const NOTHING: Metadata['gates'] = new Map()
const UNNAMED = {
  version: '',
  watchPort: 0,
  start: '',
  gates: NOTHING,
  lacking: new Set<string>(),
  unplugged: new Set<string>(),
  networks: [],
  macs: [],
  mtu: 0,
}
const BARE: Metadata = { ...UNNAMED, announces: true, mute: false, drained: false, unheard: false }
const lacking = (name: string, ...names: string[]) => ({ name, metadata: { ...BARE, lacking: new Set(names) } })
const starting = (name: string) => ({ name, metadata: { ...BARE, announces: false } })
const mute = (name: string) => ({ name, metadata: { ...BARE, mute: true } })
const CHANGES: [string, readonly (string | RingMember)[], number][] = [
  ['the higher-ranked peer is alive', ['iris1', 'iris2'], 0],
  ['the higher-ranked peer is dead', ['iris1'], 1],
  ['the higher-ranked peer is still starting', ['iris1', starting('iris2')], 1],
  ['the higher-ranked peer is missing an interface that no advertisement uses', ['iris1', lacking('iris2', 'eth9')], 0],
  ['the higher-ranked peer has Layer 2 disabled', ['iris1', mute('iris2')], 1],
  ['both nodes have Layer 2 disabled', [mute('iris1'), mute('iris2')], 0],
  ['the only other member has no Node', ['iris1', 'nobody'], 1],
]
for (const [name, members, expected] of CHANGES) {
  test(`Speaker elects the correct Layer 2 owner when ${name}`, async () => {
    const { speaker, started, owned, meet, joined } = await rig()
    joined()
    await started
    await meet('iris1')
    assert.equal(owned(), 1)
    await meet(...members)
    assert.equal(owned(), expected)
    await speaker.stop()
  })
}

/** The base objects with a Service that has a health check. iris1 wins the election for it. */
const GATED = WORLD.map((each): KubeObject => {
  if (each.kind !== 'Service') return each
  const annotations = { 'metallb.io/healthCheckNodePort': '8080' }
  const status = { loadBalancer: { ingress: [{ ip: '10.20.30.2' }] } }
  return { ...each, metadata: { ...each.metadata, annotations }, status }
})

test('a starting Speaker does not take an address from a peer that passes the health check of the Service', async () => {
  const { speaker, started, notes, meet, joined } = await rig(GATED)
  const well: RingMember = {
    name: 'iris2',
    metadata: { ...BARE, gates: new Map([['8080/', 'passing']]) },
  }
  joined()
  await meet({ name: 'iris1', metadata: BARE, begins: true }, well)
  await started
  assert.deepEqual(notes.at(-1), 'announces, owns 0')
  await speaker.stop()
})

/** Builds members in which iris1 fails the health check and iris2 passes it. */
const disputed = (unheard: boolean): RingMember[] => [
  { name: 'iris1', metadata: { ...BARE, gates: new Map([['8080/', 'failing']]) } },
  { name: 'iris2', metadata: { ...BARE, gates: new Map([['8080/', 'passing']]), unheard } },
]

test('Speaker replans only the health-checked Services when the healthy node establishes its first BGP session', async () => {
  const { speaker, started, planned, meet, joined } = await rig([
    ...GATED,
    slice('other'),
    service('other', '10.20.30.3'),
  ])
  joined()
  await meet(...disputed(true))
  await started
  planned.length = 0
  await meet(...disputed(false))
  assert.deepEqual(planned, ['default/web'])
  await speaker.stop()
})

test('Speaker replans only the Services with terminating endpoints when BGP sessions change on another node', async () => {
  const endpoints = [{ addresses: ['10.0.0.1'], nodeName: 'iris1', conditions: { ready: false, serving: true } }]
  const spec = { type: 'LoadBalancer', ports: [{ port: 80 }], externalTrafficPolicy: 'Local' }
  const local = [
    { ...slice('local'), endpoints },
    { ...service('local', '10.20.30.3'), spec },
  ]
  const { speaker, started, planned, meet, joined } = await rig([...WORLD, ...local])
  const metadata = { ...BARE, prefersReady: true }
  joined()
  await meet({ name: 'iris1', metadata }, { name: 'iris2', metadata })
  await started
  planned.length = 0
  await meet({ name: 'iris1', metadata }, { name: 'iris2', metadata: { ...metadata, unheard: true } })
  assert.deepEqual(planned, ['default/local'])
  await speaker.stop()
})

test('Speaker replans the Services of a departed peer before all other Services', async () => {
  const { api, speaker, started, planned, meet, joined } = await rig()
  for (let last = 2; last <= 9; last++) api.apply(slice(`web-${last}`), service(`web-${last}`, `10.20.30.${last}`))
  joined()
  await started
  await meet('iris1', 'iris2')
  const theirs = [...speaker.view.leaders()].filter(({ leader }) => leader === 'iris2').map((one) => one.service)
  assert.ok(theirs.length > 1 && theirs.length < 9, `${theirs.length}`)
  planned.length = 0
  await meet('iris1')
  assert.deepEqual(planned.slice(0, theirs.length).toSorted(), theirs.toSorted())
  assert.equal(planned.length, 9)
  await speaker.stop()
})

test('Speaker leaves the memberlist before it stops replying to ARP/NDP', async () => {
  const { speaker, started, notes, meet, joined, owned } = await rig()
  joined()
  await started
  await meet('iris1')
  notes.length = 0
  await speaker.stop()
  assert.deepEqual(notes, ['left, owns 1', 'closed'])
  assert.equal(owned(), 0)
})

test('Speaker resyncs with the memberlist after a process pause', async () => {
  const { speaker, started, notes, reflex, meet, joined, owned } = await rig()
  joined()
  await started
  await meet('iris1')
  notes.length = 0
  reflex.wakeAfter(5000)
  await settle()
  assert.deepEqual(notes, ['resync'])
  assert.equal(owned(), 1)
  await speaker.stop()
})

test('Speaker waits for a relist before replying again after a long process pause, but not after a brief one', async () => {
  const reading = Promise.withResolvers<void>()
  const { speaker, started, reflex, meet, joined } = await rig(WORLD, { refresh: () => reading.promise })
  joined()
  await started
  await meet('iris1')
  const isSilent = () => reflex.send({ protocol: 'arp', index: 2 }, new Uint8Array(42)) === 'suspended'
  reflex.wakeAfter(1000)
  await settle()
  assert.equal(isSilent(), false)
  for (const pausedMs of [60_000, 1000]) reflex.wakeAfter(pausedMs)
  await settle()
  assert.equal(isSilent(), true)
  reading.resolve()
  await settle()
  assert.equal(isSilent(), false)
  await speaker.stop()
})

test('Speaker reports the Layer 2 leader of every address and the live members', async () => {
  const { speaker, started, meet, joined } = await rig()
  joined()
  await started
  await meet('iris1', 'iris2')
  assert.deepEqual([...speaker.view.leaders()], [{ ip: '10.20.30.1', service: 'default/web', leader: 'iris2' }])
  assert.deepEqual([...speaker.view.members()], ['iris1', 'iris2'])
  await speaker.stop()
})

test('Speaker replans the Services of a peer first when the interfaces of that peer change', async () => {
  const { api, speaker, started, planned, meet, joined } = await rig()
  for (let last = 2; last <= 9; last++) api.apply(slice(`web-${last}`), service(`web-${last}`, `10.20.30.${last}`))
  joined()
  await started
  await meet('iris1', lacking('iris2'))
  const theirs = [...speaker.view.leaders()].flatMap((one) => (one.leader === 'iris2' ? [one.service] : []))
  planned.length = 0
  await meet('iris1', { name: 'iris2', metadata: { ...BARE, unplugged: new Set(['eth1']) } })
  assert.deepEqual(new Set(planned.slice(0, theirs.length)), new Set(theirs))
  await speaker.stop()
})

test('Speaker that is paused during startup reports itself as announcing only after the responder resumes', async () => {
  const reread = Promise.withResolvers<void>()
  const { speaker, started, notes, reflex, meet, joined } = await rig(WORLD, { refresh: () => reread.promise })
  await meet('iris1')
  reflex.wakeAfter(6000)
  joined()
  await started
  await settle()
  assert.equal(notes.at(-1), 'resync')
  reread.resolve()
  await settle()
  assert.equal(notes.at(-1), 'announces, owns 1')
  await speaker.stop()
})
