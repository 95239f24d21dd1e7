// SPDX-License-Identifier: Apache-2.0
/**
 * Shared fixture for the memberlist interoperability tests: hosts on one switch that each run a local member or a serf
 * agent, with matching timers. Everything is created inside this process's sandbox and is destroyed with it.
 */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { SEARCH_PATH } from '../../lab/command.ts'
import type { Host } from '../../lab/host.ts'
import { buildNetwork } from '../../lab/network.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { type GossipConfig, LAN } from '../../src/gossip/config.ts'
import type { MemberPlan } from './gossip-child.ts'
import { OurMember } from './gossip-member.ts'
import { SerfAgent, type SerfPlan } from './serf-agent.ts'

/**
 * memberlist's preset for one machine, as in `serf agent -profile=local`: the suspicion timeout is 3 s instead of 4 s.
 * The TCP timeout is raised from 1 s to 5 s for loaded machines.
 */
export const LOCAL: GossipConfig = {
  ...LAN,
  tcpTimeoutMs: 5000,
  indirectChecks: 1,
  retransmitMult: 2,
  suspicionMult: 3,
  pushPullIntervalMs: 15_000,
  probeTimeoutMs: 200,
  gossipIntervalMs: 100,
  gossipToTheDeadTimeMs: 15_000,
}

/**
 * Protocol versions to advertise to serf. Its delegate supports versions 2 to 5, and memberlist rejects a member that
 * uses none of them.
 */
export const SERF_VERSIONS = Uint8Array.of(1, 5, 2, 2, 5, 4)

export const SECRET = Uint8Array.from({ length: 32 }, (_, index) => index * 7)

export class GossipScene {
  readonly #directory: string
  readonly #hosts: Host[]

  constructor(directory: string, hosts: readonly Host[]) {
    this.#directory = directory
    this.#hosts = [...hosts]
  }

  /** Creates `count` hosts, which must suffice for all tests of the file. Call it once per sandbox. */
  static async build(count: number): Promise<GossipScene> {
    const directory = sandboxDirectory()
    assert(directory, 'this file is run by gossip-serf.test.ts, in a sandbox')
    const isInstalled = SEARCH_PATH.split(':').some((folder) => existsSync(join(folder, 'serf')))
    assert(isInstalled, 'these tests need serf: apt-get install serf')
    await settleIn()
    // The launcher may wait for this process, but the IPC channel must not keep this process alive.
    process.channel?.unref()
    const plans = Array.from({ length: count }, (_, index) => {
      const last = index + 1
      const mac = `02:00:00:00:00:${last.toString(16).padStart(2, '0')}`
      return { name: `host-${last}`, address: `192.168.1.${last}`, mac, ownAddresses: [], routes: [], settings: {} }
    })
    return new GossipScene(directory, await buildNetwork(plans))
  }

  /** Returns a host that no other test uses. */
  host(): Host {
    const host = this.#hosts.shift()
    assert(host, 'the network has too few hosts for all tests')
    return host
  }

  /** Returns an empty cluster whose members are killed when the test ends. */
  ring(test: TestContext): Ring {
    const ring = new Ring(this, this.#directory)
    test.after(() => ring.end())
    return ring
  }
}

export class Ring {
  readonly #scene: GossipScene
  readonly #directory: string
  readonly #started: (OurMember | SerfAgent)[] = []

  constructor(scene: GossipScene, directory: string) {
    this.#scene = scene
    this.#directory = directory
  }

  /** Starts a member of this project's implementation, on a fresh host by default. */
  async ours(plan: Partial<MemberPlan> = {}, host: Host = this.#scene.host()): Promise<OurMember> {
    const versioned = { config: LOCAL, versions: SERF_VERSIONS, ...plan }
    return this.#keep(await OurMember.start(host, this.#directory, versioned))
  }

  /** Starts a serf agent, on a fresh host by default. */
  async serf(plan: Partial<SerfPlan> = {}, host: Host = this.#scene.host()): Promise<SerfAgent> {
    return this.#keep(await SerfAgent.start(host, this.#directory, { profile: 'local', ...plan }))
  }

  /**
   * Starts a local member and a serf agent, joins the former to the latter, and waits until each sees the other alive.
   */
  async pair(plans: Readonly<{ ours?: Partial<MemberPlan>; serf?: Partial<SerfPlan> }> = {}): Promise<Pair> {
    const [ours, serf] = await Promise.all([this.ours(plans.ours), this.serf(plans.serf)])
    assert.equal(await ours.join(serf.host), 1, 'serf responds to the join')
    await Promise.all([ours.sees(serf.name, 'alive', 3000), serf.sees(ours.name, 'alive', 3000)])
    return { ours, serf }
  }

  async end(): Promise<void> {
    await Promise.all(this.#started.map((member) => member.kill()))
  }

  #keep<M extends OurMember | SerfAgent>(member: M): M {
    this.#started.push(member)
    return member
  }
}

export type Pair = Readonly<{ ours: OurMember; serf: SerfAgent }>

/** Returns the milliseconds until the promise resolves. */
export async function took(wait: Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await wait
  return performance.now() - startMs
}
