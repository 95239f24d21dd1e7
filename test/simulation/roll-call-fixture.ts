// SPDX-License-Identifier: Apache-2.0
/** A cluster for the tests of the roll call. Its speakers use eth0, and its clients eth1. */
import assert from 'node:assert/strict'
import { runInBackground } from '../../src/lib/background-task.ts'
import { SimClock } from '../framework/fake/clock.ts'
import type { SimRollCallFrame } from '../framework/fake/roll-call-network.ts'
import { type Host, Layer2Cluster, type Layer2Setup } from './random-faults/layer2-cluster.ts'
import { WORKLOADS } from './random-faults/layer2-workloads.ts'
import './random-faults/history.ts' // Makes the planning independent of real time.

/** An address of each IP family that any node can serve. */
export const FAMILIES = [
  { family: 'IPv4', ip: '10.20.0.1' },
  { family: 'IPv6', ip: 'fd00:20::4' },
]
const ALL_IPS = WORKLOADS.flatMap(({ ips }) => ips)
/** The duration of a fault that outlasts its test. */
export const FOR_GOOD_MS = 3_600_000

export class RollCallFixture {
  readonly cluster: Layer2Cluster
  /** The frames of the roll call since the start was over. */
  readonly frames: SimRollCallFrame[] = []
  /** The changes of the router's neighbor cache since then. */
  readonly moves: Readonly<{ ip: string; to: string }>[] = []

  constructor(cluster: Layer2Cluster) {
    this.cluster = cluster
    cluster.speakers.rollCall.onSend = (frame) => this.frames.push(frame)
    cluster.clients.onMove = ({ ip, to }) => this.moves.push({ ip, to })
  }

  static async start(nodeCount: number, setup: Partial<Layer2Setup> = {}): Promise<RollCallFixture> {
    const defaults = { nodeCount, failback: 0, forwarding: 'all', linkCount: 2, rollCall: 'reliable' } as const
    const context = { clock: new SimClock(), seed: 1, note() {}, recordException() {} }
    const cluster = await Layer2Cluster.start({ ...defaults, ...setup }, context)

    await cluster.clock.advance(4000) // The speakers have just met, and would still count as merging.
    return new RollCallFixture(cluster)
  }

  /** Returns the node to which the router sends an address, and then all others. */
  listOwnerFirst(ip: string): [Host, Host, ...Host[]] {
    const { nodes, clients } = this.cluster
    const owner = nodes.find(({ name }) => name === clients.lookUp(ip))
    const [other, ...rest] = nodes.filter((node) => node !== owner)

    assert.ok(owner && other)
    return [owner, other, ...rest]
  }

  /** Leaves the workload with this address only one Pod. */
  placeOnlyPod(ip: string, { name }: Host): void {
    const workload = WORKLOADS.find(({ ips }) => ips.includes(ip))

    assert.ok(workload)
    this.cluster.placePods(workload, { ready: [name] })
  }

  /** Begins a fault, without waiting for its end. */
  begin(fault: Promise<void>): void {
    runInBackground('a fault', fault)
  }

  advance(byMs: number): Promise<void> {
    return this.cluster.clock.advance(byMs)
  }

  listMoves(ip: string): string[] {
    return this.moves.flatMap((move) => (move.ip === ip ? move.to : []))
  }

  /** Asserts that the node in the router's cache answers the first request for each address, and no other does. */
  assertSettled(ips: readonly string[] = ALL_IPS): void {
    const { clients } = this.cluster

    for (const ip of ips) assert.deepEqual([ip, clients.listResponders(ip)], [ip, [clients.lookUp(ip)]])
  }

  assertOwner(ip: string, { name }: Host): void {
    const { clients } = this.cluster

    assert.deepEqual([clients.lookUp(ip), clients.listResponders(ip)], [name, [name]])
  }
}
