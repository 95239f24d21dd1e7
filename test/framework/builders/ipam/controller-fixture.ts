// SPDX-License-Identifier: Apache-2.0
/** Runs a real controller and a speaker's Service cache against an in-memory API server, in simulated time. */

import { Controller } from '../../../../src/controller/controller.ts'
import { parseServiceStatus } from '../../../../src/ipam/service-status.ts'
import { buildObjectKey, type KubeObject, RESERVATION_KIND } from '../../../../src/lib/kube-object.ts'
import { createLog } from '../../../../src/lib/log.ts'
import { asRecord, type UnstructuredObject } from '../../../../src/lib/unstructured.ts'
import { PoolIndex } from '../../../../src/model/pool/pool-index.ts'
import { type CompatibilityMode } from '../../../../src/model/service/compatibility.ts'
import { ServiceCache } from '../../../../src/speaker/service-cache.ts'
import { SimClock } from '../../fake/clock.ts'
import { MemoryApiServer } from '../../fake/memory-api-server.ts'
import { buildPoolObject } from '../model/kube-objects.ts'
import { buildPool as parsedPool } from './parsed-objects.ts'

export const HOUR_MS = 3_600_000
export const GATEWAY_CLASS_SPEC = { loadBalancerClass: 'example.com/gateway' } as const
const NAMESPACE = 'metallb-system'

/**
 * Controller test fixture with one pool that has `size` addresses starting at 192.0.2.1, retains them for 24 hours, and
 * announces the class of `GATEWAY_CLASS_SPEC`.
 */
export class ControllerFixture {
  readonly api = new MemoryApiServer({ versioned: true })
  readonly clock = new SimClock()
  readonly logLines: string[] = []
  readonly #speakerCache = new ServiceCache({ classes: [], namespace: NAMESPACE })
  #controller: Controller | null = null

  constructor(size = 9) {
    const range = `192.0.2.1-192.0.2.${size}`
    const announceClasses = [GATEWAY_CLASS_SPEC.loadBalancerClass]

    this.api.apply(buildPoolObject('p', [range], { retainFor: '24h', announceClasses }))
    this.#speakerCache.setPools(new PoolIndex([parsedPool('p', range, { announceClasses })]))
  }

  /** Starts a new controller, stopping the previous one first. */
  async start(compatibility: readonly CompatibilityMode[] = []): Promise<void> {
    await this.stop()

    const client = this.api.createClient()
    const log = createLog('info', (line) => this.logLines.push(line))
    const common = { log, clock: this.clock, namespace: NAMESPACE, classes: [], fillDefaults: true }
    this.#controller = new Controller({ ...common, compatibility, source: client, sink: client })
    await this.#controller.start()
  }

  /** Starts syncing the speaker's Service cache from the API server. */
  startSpeaker(): Promise<void> {
    return this.api.createClient().start({
      onEvents: (events) => {
        for (const event of events) this.#speakerCache.apply(event)
      },
      onProblems: () => {},
    })
  }

  async stop(): Promise<void> {
    await this.#controller?.stop()
    this.#controller = null
  }

  async waitForIdle(): Promise<void> {
    await this.#controller?.idle()
  }

  /**
   * Applies a Service (`namespace/name`). If `address` is set, it is written into the status as if by another
   * controller.
   */
  apply(key: string, { spec = {}, annotations = {}, address }: ServiceFields = {}): Promise<void> {
    const [namespace = '', name = ''] = key.split('/')
    this.api.apply({
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name, namespace, labels: {}, annotations },
      spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec },
      ...(address !== undefined && { status: { loadBalancer: { ingress: [{ ip: address }] } } }),
    })
    return this.waitForIdle()
  }

  delete(key: string): Promise<void> {
    const [namespace = '', name = ''] = key.split('/')
    this.api.delete('Service', namespace, name)
    return this.waitForIdle()
  }

  /** Applies an AddressReservation. The fields of `status` are merged into its status. */
  reserve(name: string, spec: object, status?: UnstructuredObject): Promise<void> {
    this.api.apply({
      apiVersion: 'ipam.metallb.io/v1alpha1',
      kind: RESERVATION_KIND,
      metadata: { name, namespace: NAMESPACE, labels: {}, annotations: {} },
      spec,
      ...(status && { status: { ...this.readStatus(name), ...status } }),
    })
    return this.waitForIdle()
  }

  async advance(byMs: number): Promise<void> {
    await this.clock.advance(byMs)
    await this.waitForIdle()
  }

  /** Returns the status of an AddressReservation. */
  readStatus(name: string): UnstructuredObject {
    return asRecord(this.api.objects.get(buildObjectKey(RESERVATION_KIND, NAMESPACE, name))?.['status'])
  }

  findService(key: string): KubeObject | undefined {
    return this.api.objects.get(`Service/${key}`)
  }

  /** Returns the addresses in a Service's status, separated by commas. */
  readAddress(key: string): string {
    const service = this.findService(key)
    return service ? parseServiceStatus(service).ips.join() : ''
  }

  /** Returns whether a speaker would announce an address for the Service. Call `startSpeaker` first. */
  isAnnounced(key: string): boolean {
    return (this.#speakerCache.get(key)?.service.ingress.length ?? 0) > 0
  }
}

type ServiceFields = Readonly<{ spec?: object; annotations?: Record<string, string>; address?: string }>
