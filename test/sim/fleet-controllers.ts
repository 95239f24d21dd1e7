// SPDX-License-Identifier: Apache-2.0
/**
 * Runs several real fleet controllers in simulated time. They read each other's GlobalServices from memory, with the
 * same trimming and parsing as from an API server. Each has a fake DNS server that resolves wildcards as in RFC 4592.
 */
import assert from 'node:assert/strict'
import type { Borders } from '../../src/fleet/named-addresses.ts'
import type { FleetOutcome } from '../../src/fleet/outcome-types.ts'
import { changed, listAncestors, type RecordSet } from '../../src/fleet/zone.ts'
import { ZoneBuilder } from '../../src/fleet/zone-builder.ts'
import { createLog } from '../../src/lib/log.ts'
import type { KubeObject, StatusWrite } from '../../src/lib/object.ts'
import { ClusterStates } from '../../src/programs/fleet/cluster-states.ts'
import { Fleet } from '../../src/programs/fleet/fleet.ts'
import { parseSaid, partOf, type Said } from '../../src/programs/fleet/others/other-cluster.ts'
import type { RemoteClusters } from '../../src/programs/fleet/others/other-clusters.ts'
import { OwnCluster } from '../../src/programs/fleet/own-cluster.ts'
import { PoolWatch } from '../../src/programs/fleet/pool-watch.ts'
import type { ProbedMember } from '../../src/programs/fleet/probing/prober.ts'
import type { Publisher } from '../../src/programs/fleet/publisher.ts'
import { Results } from '../../src/programs/fleet/results.ts'
import { core } from '../model/objects.ts'
import { SimClock } from './clock.ts'

export const ZONE = 'lb.example.com'
/** Load balancer address of all Services in each simulated cluster. */
export const ADDRESSES: Readonly<Record<string, string>> = { a: '192.0.2.1', b: '192.0.2.2', c: '192.0.2.3' }

const unused = () => assert.fail('the simulation has no API server')

export class SimFleet {
  readonly clock = new SimClock()
  /** GlobalServices stored in each API server, keyed by cluster and then by `namespace/name`. */
  readonly stored = new Map<string, Map<string, Said>>()
  /** Pairs of clusters, such as `a/c`, that cannot read each other. */
  readonly cuts = new Set<string>()
  readonly controllers = new Map<string, SimController>()
  /** Clusters that have a DNS server. */
  nameServers: readonly string[]

  /**
   * Creates a controller for each named cluster that is in `ADDRESSES`. The objects of other clusters are provided with
   * `store`.
   */
  constructor(names: readonly string[], allowlist: Pick<Borders, 'services' | 'nodes'> = { services: [], nodes: [] }) {
    this.nameServers = names.filter((name) => name in ADDRESSES)
    for (const name of names) this.stored.set(name, new Map())
    for (const name of this.nameServers) this.controllers.set(name, new SimController(name, this, allowlist))
  }

  get(name: string): SimController {
    return this.controllers.get(name) ?? assert.fail(`cluster ${name} has no controller`)
  }

  /** Stores a GlobalService in a cluster's API server, from which the other clusters read it. Null deletes it. */
  store(cluster: string, key: string, object: KubeObject | null): void {
    const trimmed = object && partOf(object)
    if (trimmed) this.stored.get(cluster)?.set(key, parseSaid(trimmed, true))
    else this.stored.get(cluster)?.delete(key)
    for (const controller of this.controllers.values()) controller.fleet.change(key)
  }

  /** Partitions or reconnects two clusters. */
  setCut(one: string, other: string, isCut: boolean): void {
    for (const pair of [`${one}/${other}`, `${other}/${one}`]) this.cuts[isCut ? 'add' : 'delete'](pair)
    for (const controller of this.controllers.values()) controller.fleet.change(null)
  }

  /** Advances time until all controllers have written their status and read that of the others. */
  async settle(): Promise<void> {
    await this.clock.advance(900)
  }
}

/** Returns a GlobalService with the key `namespace/name`. */
export function buildGlobalService(key: string, spec: unknown, status?: unknown): KubeObject {
  const [namespace = '', name = ''] = key.split('/')
  const metadata = { namespace, name, labels: {}, annotations: {} }
  return { apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata, spec, status }
}

export class SimController {
  readonly fleet: Fleet
  readonly own: OwnCluster
  /** Results published to the balancer and ExternalDNS, keyed by GlobalService. */
  readonly published = new Map<string, FleetOutcome>()
  probed: ReadonlyMap<string, ProbedMember> = new Map()
  /** A test may add real publishers. */
  readonly publishers: Publisher[] = [this.#openPublisher()]
  /** Gets each write of a status or of annotations. */
  onWrite: (write: StatusWrite) => void = () => {}
  readonly #name: string
  readonly #world: SimFleet
  readonly #builder = new ZoneBuilder()
  /** Objects that this cluster last read from each remote cluster. */
  readonly #cache = new Map<string, ReadonlyMap<string, Said>>()
  #records: readonly RecordSet[] = []
  #version = 0

  constructor(self: string, world: SimFleet, allowlist: Pick<Borders, 'services' | 'nodes'>) {
    this.#name = self
    this.#world = world
    const { clock } = world
    const log = createLog('none')
    const onChange = (key: string | null) => this.fleet.change(key)
    const common = { self, clock, log, namespace: 'metallb-system', leads: () => true }
    const writer = { status: (write: StatusWrite) => this.#write(write) }
    const api = { request: unused, stream: unused, close: unused }
    this.own = new OwnCluster({ api, clock, log, onChange })
    this.fleet = new Fleet({
      ...common,
      own: this.own,
      others: this.#openOthers(),
      borders: { ...allowlist, around: (ip) => this.own.around(ip) },
      states: new ClusterStates(clock, log),
      pools: new PoolWatch({ ...common, writer }),
      prober: { set: (members) => void (this.probed = members), sighting: () => undefined },
      witness: null,
      strict: { view: () => ({ first: null, sureUntilWallMs: null, problem: null }), want() {}, forget() {} },
      results: new Results({ ...common, writer, onDue: onChange }),
      publishers: this.publishers,
    })
    this.fleet.start()
  }

  /** The record sets in this cluster's DNS server. */
  get records(): readonly RecordSet[] {
    return this.#records
  }

  /** Applies a GlobalService together with its Service and `endpoints` ready endpoints; a null spec deletes it. */
  apply(key: string, spec: object | null, { annotations = {}, endpoints = 1 } = {}): void {
    const object = buildGlobalService(key, spec, this.own.globalServices.get(key)?.['status'])
    const { namespace, name } = object.metadata
    this.#put(key, { ...object, metadata: { ...object.metadata, annotations } }, spec === null)
    const status = { loadBalancer: { ingress: [{ ip: ADDRESSES[this.#name] }] } }
    const slice = {
      addressType: 'IPv4',
      endpoints: Array.from({ length: endpoints }, () => ({ addresses: ['10.1.0.1'] })),
    }
    const objects = [
      core('Service', name, { spec: { type: 'LoadBalancer', ports: [{ port: 80 }] }, status }, { namespace }),
      core('EndpointSlice', name, slice, { namespace, labels: { 'kubernetes.io/service-name': name } }),
    ]
    this.own.take(
      objects.map((one) => ({ type: 'applied', object: one })),
      true,
    )
  }

  /** Returns the space-separated addresses that an A query may return, or SERVFAIL, NODATA or NXDOMAIN. */
  resolve(name: string): string {
    const exists = (one: string) => this.#records.some((set) => `.${set.name}`.endsWith(`.${one}.`))
    const owner = exists(name) ? name : `*.${listAncestors(name, ZONE).find(exists)}`
    if (!exists(owner)) return 'NXDOMAIN'
    const text = this.#records
      .filter((set) => set.name === `${owner}.`)
      .flatMap(({ type, contents }) => contents.filter((one) => type === 'A' || one.startsWith('A ')))
      .join()
    return text.match(/\d+(?:\.\d+){3}/g)?.join(' ') ?? (text.includes('error(') ? 'SERVFAIL' : 'NODATA')
  }

  #put(key: string, object: KubeObject, isDeleted: boolean): void {
    const stored = { ...object, metadata: { ...object.metadata, resourceVersion: String(++this.#version) } }
    this.own.take([{ type: isDeleted ? 'deleted' : 'applied', object: stored }], true)
    this.#world.store(this.#name, key, isDeleted ? null : stored)
  }

  #write(write: StatusWrite): void {
    this.onWrite(write)
    const { kind, namespace, name } = write.object
    const key = `${namespace}/${name}`
    const object = kind === 'GlobalService' ? this.own.globalServices.get(key) : undefined
    if (object) this.#put(key, { ...object, status: write.status }, false)
  }

  #canRead(cluster: string): boolean {
    return !this.#world.cuts.has(`${this.#name}/${cluster}`)
  }

  #openOthers(): RemoteClusters {
    const names = [...this.#world.stored.keys()].filter((name) => name !== this.#name)
    const read = (name: string) => {
      if (this.#canRead(name)) this.#cache.set(name, new Map(this.#world.stored.get(name)))
      return this.#cache.get(name) ?? new Map<string, Said>()
    }
    return {
      names,
      isSettled: true,
      get services() {
        return new Set(names.flatMap((name) => [...read(name).keys()]))
      },
      problemOf: (name) =>
        names.includes(name) && this.#canRead(name) ? null : { code: 'clusterUnreachable', message: 'cut' },
      get: (name) => {
        if (!names.includes(name)) return null
        const isAlive = this.#canRead(name)
        return {
          isAlive,
          isAnswering: isAlive,
          clockMs: 0,
          pools: [],
          said: (key) => read(name).get(key),
          confirms: () => isAlive,
        }
      },
    }
  }

  #openPublisher(): Publisher {
    return {
      take: (key, outcome) => {
        this.#builder.setOwn(key, outcome)
        if (outcome) this.published.set(key, outcome)
        else this.published.delete(key)
      },
      takeRemote: (key, remote, outcome) => void this.#builder.setRemote(key, remote, outcome),
      settled: () => {
        const setup = { zones: [ZONE], nameServers: this.#world.nameServers.map((cluster) => ({ cluster, ips: [] })) }
        const isEveryClusterRead = this.#world.stored.keys().every((name) => this.#canRead(name))
        const content = this.#builder.build(setup, isEveryClusterRead).zones.get(ZONE)
        if (content) this.#records = changed(this.#records, content)
      },
      problemOf: () => null,
      close() {},
    }
  }
}
