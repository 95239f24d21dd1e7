// SPDX-License-Identifier: Apache-2.0
/**
 * Generates the manifests of a tenant, and random edits of them. A tenant has a namespace, two pools, two routers and
 * some Services of its own, so the edits of many tenants can be applied at once and still be judged one by one.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { buildEndpointSlice, buildMetallbObject, buildService } from '../../../framework/apiserver/object-builders.ts'
import type { RandomInt } from '../../../framework/seeded-random.ts'

export const NODES = ['node-1', 'node-2'] as const
export const CLUSTER_ASN = 64_496
export const ROUTER_ASN = 64_510
/** The Service with externalTrafficPolicy Local, and the only node with its Pod. */
export const LOCAL_SERVICE = { name: 'local', node: 'node-2' } as const
/** The label with which Flux marks what it has applied. */
export const SOURCE_LABEL = 'kustomize.toolkit.fluxcd.io/name'

const onNode = (name: string) => [{ matchLabels: { 'kubernetes.io/hostname': name } }]
const ONLY_WEB = [{ matchLabels: { tier: 'web' } }]
const NODE_SELECTORS = [undefined, onNode('node-1'), onNode('node-2'), onNode('none')]
const POOL_LISTS = [['a', 'b'], ['a'], ['b']]

/** The values that each setting can have. A tenant starts with the first ones. */
const CHOICES = {
  hasPoolA: [true, false],
  hasPoolB: [true, false],
  poolRange: ['0/28', '0/29', '0/30', '4/30'],
  isNamespaceMisspelt: [false, true],
  poolSelectors: [undefined, ONLY_WEB],
  avoidBuggyIPs: [undefined, true],
  autoAssign: [undefined, false],
  hasLayer2: [true, false],
  layer2Pools: POOL_LISTS,
  layer2Nodes: NODE_SELECTORS,
  layer2Services: [undefined, ONLY_WEB],
  layer2Interfaces: [undefined, ['eth0'], ['eht0']],
  hasBgp: [true, false],
  bgpPools: POOL_LISTS,
  bgpNodes: NODE_SELECTORS,
  bgpRouters: [[0, 1], [0], [1]],
  bgpFields: [{}, { aggregationLength: 30 }, { serviceSelectors: ONLY_WEB }, { communities: ['64496:1'] }],
  hasPeer: [true, false],
  peerNodes: NODE_SELECTORS.slice(0, -1),
  holdTime: [undefined, '90s', '60s'],
  keepaliveTime: [undefined, '20s'],
  connectTime: [undefined, '2s'],
  routerID: [undefined, '192.0.2.1'],
  dualStackAddressFamily: [undefined, true],
  enableGracefulRestart: [undefined, true],
  hasBfd: [true, false],
  bfdInterval: [1000, 1200],
  webTier: ['web', 'db'],
  hasDb: [true, false],
} as const

type Settings = { [Name in keyof typeof CHOICES]: (typeof CHOICES)[Name][number] }
/** These settings only grow. Each step renames pool a or the first peer, or adds a Service. */
const COUNTERS = ['poolName', 'peerName', 'extraServices']

/** Sets some settings to the values at these positions in CHOICES. */
type Edit = Partial<Record<keyof Settings, number>>

/** Edits that reach the rules which a short random run would miss. Each applies to a tenant's first manifests. */
export const FIXED_EDITS: readonly Edit[] = [
  { holdTime: 2 },
  { connectTime: 1, bfdInterval: 1 },
  { routerID: 1 },
  { dualStackAddressFamily: 1 },
  { hasBfd: 1 },
  // Only one router loses its routes.
  { bgpRouters: 1 },
  // The routes stay, but in a shorter prefix.
  { bgpFields: 1 },
  // The aggregate of other Services covers the Local one, but leads to a node without its Pod.
  { bgpFields: 1, bgpNodes: 1 },
  { layer2Interfaces: 2 },
  { hasDb: 1 },
]

export class Tenant {
  readonly name: string
  readonly #index: number
  /** For each setting, the position of its value in CHOICES, or the value of a counter. */
  readonly #positions = new Map<string, number>()

  constructor(index: number) {
    this.name = `t${index}`
    this.#index = index
  }

  /** The addresses of the tenant's two routers. */
  get routers(): readonly string[] {
    return [0, 1].map((router) => `172.31.0.${100 + 2 * this.#index + router}`)
  }

  /** Whether the session with the first router uses BFD. */
  get hasBfd(): boolean {
    return this.#settings.hasBfd
  }

  /**
   * What the speakers must tell the first router in their OPEN message. This does not use the function that the speaker
   * and the gate share, because a fault in it would make both agree.
   */
  get openParameters(): string {
    const { holdTime, keepaliveTime, routerID, dualStackAddressFamily, enableGracefulRestart } = this.#settings
    const effectiveHoldTime = holdTime ?? (keepaliveTime ? '60s' : '90s')
    return JSON.stringify([effectiveHoldTime, routerID, dualStackAddressFamily, enableGracefulRestart])
  }

  /** Applies an edit, and returns a description of it. */
  apply(edit: Edit): string {
    for (const [name, position] of Object.entries(edit)) this.#positions.set(name, position)
    return JSON.stringify(edit)
  }

  /** Changes one setting so that the manifests differ, and returns a description of the edit. */
  edit(random: RandomInt): string {
    const choices: Readonly<Record<string, readonly unknown[]>> = CHOICES
    const names = [...Object.keys(choices), ...COUNTERS]
    const before = this.buildManifests()

    for (;;) {
      // Every fourth edit is a repair. Otherwise, a tenant would soon have nothing left to lose.
      const edited = Object.keys(choices).filter((name) => this.#get(name) !== 0)
      const isRepair = edited.length > 0 && random(4) === 0
      const name = (isRepair ? edited[random(edited.length)] : names[random(names.length)]) ?? ''
      const values = choices[name]

      const old = this.#get(name)
      const randomPosition = values ? random(values.length) : old + 1
      this.#positions.set(name, isRepair ? 0 : randomPosition)
      if (!isDeepStrictEqual(this.buildManifests(), before)) {
        return values ? `${name}: ${JSON.stringify(values[old])} to ${JSON.stringify(values[this.#get(name)])}` : name
      }
      this.#positions.set(name, old)
    }
  }

  /** Returns what the tenant keeps in Git, in an order in which it can be applied. */
  buildManifests(): readonly Manifest[] {
    const settings = this.#settings
    const objects = [
      ...this.#buildPools(settings),
      ...this.#buildPeers(settings),
      ...this.#buildAdvertisements(settings),
      ...this.#buildServices(settings),
    ]
    return objects.map((object) => ({
      ...object,
      metadata: { ...object.metadata, labels: { ...object.metadata.labels, [SOURCE_LABEL]: this.name } },
    }))
  }

  /** Returns the EndpointSlices of the tenant's Services, which are not in Git. */
  buildEndpointSlices(): readonly Manifest[] {
    return this.buildManifests().flatMap(({ kind, metadata: { name } }) => {
      if (kind !== 'Service') return []
      const slice = buildEndpointSlice(name, name === LOCAL_SERVICE.name ? [LOCAL_SERVICE.node] : NODES)
      return { ...slice, metadata: { ...slice.metadata, namespace: this.name } }
    })
  }

  get #settings(): Settings {
    const entries = Object.entries(CHOICES).map(([name, values]) => [name, values[this.#get(name)]])
    return Object.fromEntries(entries)
  }

  #get(setting: string): number {
    return this.#positions.get(setting) ?? 0
  }

  #getPoolName(pool: string, version = this.#get('poolName')): string {
    return `${this.name}-${pool}-${pool === 'a' ? version : 0}`
  }

  #getPeerName(router: number, version = this.#get('peerName')): string {
    return `${this.name}-router${router}-${router === 0 ? version : 0}`
  }

  #formatAddress(pool: 'a' | 'b', lastPart: string): string {
    return `198.19.${2 * this.#index + (pool === 'a' ? 0 : 1)}.${lastPart}`
  }

  #buildPools({ poolRange, isNamespaceMisspelt, poolSelectors, avoidBuggyIPs, autoAssign, ...settings }: Settings) {
    const namespaces = [isNamespaceMisspelt ? 'misspelt' : this.name]
    const a = buildMetallbObject('IPAddressPool', this.#getPoolName('a'), {
      addresses: [this.#formatAddress('a', poolRange)],
      serviceAllocation: { priority: 1, namespaces, serviceSelectors: poolSelectors },
      avoidBuggyIPs,
      autoAssign,
    })
    const b = buildMetallbObject('IPAddressPool', this.#getPoolName('b'), {
      addresses: [this.#formatAddress('b', '4/30')],
      serviceAllocation: { priority: 2, namespaces: [this.name] },
    })

    const renamed = withReplaces(a, this.#getPoolName('a', this.#get('poolName') - 1))
    return [...(settings.hasPoolA ? [renamed] : []), ...(settings.hasPoolB ? [b] : [])]
  }

  #buildPeers(settings: Settings): readonly Manifest[] {
    const { holdTime, keepaliveTime, connectTime, routerID, dualStackAddressFamily, enableGracefulRestart } = settings
    const buildPeer = (router: number, fields = {}) => {
      const spec = { myASN: CLUSTER_ASN, peerASN: ROUTER_ASN, peerAddress: this.routers[router], ...fields }
      return buildMetallbObject('BGPPeer', this.#getPeerName(router), spec, 'v1beta2')
    }

    // The detection time of 20 s keeps a router on a busy machine from ending a session.
    const interval = settings.bfdInterval
    const profile = buildMetallbObject('BFDProfile', this.name, {
      receiveInterval: interval,
      transmitInterval: interval,
      detectMultiplier: 20,
    })
    const edited = buildPeer(0, {
      holdTime,
      keepaliveTime,
      connectTime,
      routerID,
      dualStackAddressFamily,
      enableGracefulRestart,
      nodeSelectors: settings.peerNodes,
      bfdProfile: settings.hasBfd ? this.name : undefined,
    })

    const renamed = withReplaces(edited, this.#getPeerName(0, this.#get('peerName') - 1))
    return [profile, ...(settings.hasPeer ? [renamed] : []), buildPeer(1)]
  }

  #buildAdvertisements(settings: Settings): readonly Manifest[] {
    const layer2 = buildMetallbObject('L2Advertisement', this.name, {
      ipAddressPools: settings.layer2Pools.map((pool) => this.#getPoolName(pool)),
      nodeSelectors: settings.layer2Nodes,
      serviceSelectors: settings.layer2Services,
      interfaces: settings.layer2Interfaces,
    })
    const bgp = buildMetallbObject('BGPAdvertisement', this.name, {
      ipAddressPools: settings.bgpPools.map((pool) => this.#getPoolName(pool)),
      nodeSelectors: settings.bgpNodes,
      peers: settings.bgpRouters.map((router) => this.#getPeerName(router)),
      ...settings.bgpFields,
    })
    return [...(settings.hasLayer2 ? [layer2] : []), ...(settings.hasBgp ? [bgp] : [])]
  }

  #buildServices({ webTier, hasDb }: Settings): readonly Manifest[] {
    const build = (name: string, tier: string, fields = {}) =>
      buildService(name, fields, { namespace: this.name, labels: { tier } })

    // Every other new Service requests an address, which is often in use.
    const extra = Array.from({ length: this.#get('extraServices') }, (_, index) => {
      const isRequesting = (index + this.#index) % 2 === 0
      return build(`extra-${index}`, 'web', isRequesting ? { loadBalancerIP: this.#formatAddress('a', '1') } : {})
    })
    return [
      build('web', webTier),
      ...(hasDb ? [build('db', 'db')] : []),
      build(LOCAL_SERVICE.name, 'web', { externalTrafficPolicy: 'Local' }),
      ...extra,
    ]
  }
}

function withReplaces(object: Manifest, name: string): Manifest {
  return { ...object, metadata: { ...object.metadata, annotations: { 'metallb.io/replaces': name } } }
}
