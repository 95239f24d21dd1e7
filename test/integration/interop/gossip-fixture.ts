// SPDX-License-Identifier: Apache-2.0
/**
 * Shared fixture for the memberlist interoperability tests: hosts on one switch that each run a local member or a serf
 * agent, with matching timers. Everything is created inside this process's sandbox and is destroyed with it.
 */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { type GossipConfig, LAN_GOSSIP_CONFIG } from '../../../src/gossip/config.ts'
import { buildNetwork } from '../../framework/netns/bridge-network.ts'
import type { NetnsHost } from '../../framework/netns/netns-host.ts'
import { SEARCH_PATH } from '../../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import { GossipMemberProcess } from './gossip-member.ts'
import type { GossipMemberOptions } from './gossip-member-process.ts'
import { SerfAgent, type SerfAgentOptions } from './serf-agent.ts'

/**
 * memberlist's preset for one machine, as in `serf agent -profile=local`: the suspicion timeout is 3 s instead of 4 s.
 * The TCP timeout is raised from 1 s to 5 s for loaded machines.
 */
export const LOCAL_GOSSIP_CONFIG: GossipConfig = {
  ...LAN_GOSSIP_CONFIG,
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

export const GOSSIP_KEY = Uint8Array.from({ length: 32 }, (_, index) => index * 7)

export class GossipFixture {
  readonly #directory: string
  readonly #hosts: NetnsHost[]

  constructor(directory: string, hosts: readonly NetnsHost[]) {
    this.#directory = directory
    this.#hosts = [...hosts]
  }

  /** Creates `count` hosts, which must suffice for all tests of the file. Call it once per sandbox. */
  static async build(count: number): Promise<GossipFixture> {
    const directory = getSandboxDirectory()
    assert(directory, 'this file must run in a sandbox')
    const isInstalled = SEARCH_PATH.split(':').some((folder) => existsSync(join(folder, 'serf')))
    assert(isInstalled, 'these tests need serf: apt-get install serf')
    const plans = Array.from({ length: count }, (_, index) => {
      const lastOctet = index + 1
      const mac = `02:00:00:00:00:${lastOctet.toString(16).padStart(2, '0')}`
      return {
        name: `host-${lastOctet}`,
        address: `192.168.1.${lastOctet}`,
        mac,
        loopbackAddresses: [],
        routes: [],
        sysctls: {},
      }
    })
    return new GossipFixture(directory, await buildNetwork(plans))
  }

  /** Returns a host that no other test uses. */
  allocateHost(): NetnsHost {
    const host = this.#hosts.shift()
    assert(host, 'the network has too few hosts for all tests')
    return host
  }

  /** Returns an empty cluster whose members are killed when the test ends. */
  createCluster(test: TestContext): GossipTestCluster {
    const cluster = new GossipTestCluster(this, this.#directory)
    test.after(() => cluster.stop())
    return cluster
  }
}

export class GossipTestCluster {
  readonly #fixture: GossipFixture
  readonly #directory: string
  readonly #started: (GossipMemberProcess | SerfAgent)[] = []

  constructor(fixture: GossipFixture, directory: string) {
    this.#fixture = fixture
    this.#directory = directory
  }

  /** Starts a member of this project's implementation, on a fresh host by default. */
  async startMember(
    plan: Partial<GossipMemberOptions> = {},
    host: NetnsHost = this.#fixture.allocateHost(),
  ): Promise<GossipMemberProcess> {
    const versioned = { config: LOCAL_GOSSIP_CONFIG, versions: SERF_VERSIONS, ...plan }
    return this.#track(await GossipMemberProcess.start(host, this.#directory, versioned))
  }

  /** Starts a serf agent, on a fresh host by default. */
  async startSerf(
    plan: Partial<SerfAgentOptions> = {},
    host: NetnsHost = this.#fixture.allocateHost(),
  ): Promise<SerfAgent> {
    return this.#track(await SerfAgent.start(host, this.#directory, { profile: 'local', ...plan }))
  }

  /**
   * Starts a local member and a serf agent, joins the former to the latter, and waits until each sees the other alive.
   */
  async startPair(
    plans: Readonly<{ local?: Partial<GossipMemberOptions>; serf?: Partial<SerfAgentOptions> }> = {},
  ): Promise<MemberPair> {
    const [local, serf] = await Promise.all([this.startMember(plans.local), this.startSerf(plans.serf)])
    assert.equal(await local.join(serf.host), 1, 'serf responds to the join')
    await Promise.all([local.waitForState(serf.name, 'alive', 3000), serf.waitForState(local.name, 'alive', 3000)])
    return { local, serf }
  }

  async stop(): Promise<void> {
    await Promise.all(this.#started.map((member) => member.kill()))
  }

  #track<M extends GossipMemberProcess | SerfAgent>(member: M): M {
    this.#started.push(member)
    return member
  }
}

export type MemberPair = Readonly<{ local: GossipMemberProcess; serf: SerfAgent }>

/** Returns the milliseconds until the promise resolves. */
export async function measureDurationMs(promise: Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await promise
  return performance.now() - startMs
}
