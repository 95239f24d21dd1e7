// SPDX-License-Identifier: Apache-2.0
/** Defines the failure scenarios that should raise an alert, and the alerts that each one fires. */
import { forEachConcurrently } from '../../../framework/apiserver/apply-manifests.ts'
import { SERVICES_PATH } from '../../../framework/apiserver/controller-fixture.ts'
import { buildMetallbObject } from '../../../framework/apiserver/object-builders.ts'
import { waitForBgpSessions } from '../routers/routers-assertions.ts'
import { type HostName, NODE_NAMES } from '../routers/routers-fixture.ts'
import type { AlertsFixture } from './alerts-fixture.ts'

export type FailureScenario = Readonly<{
  /** Injects the failure. Resolves with a function that repairs it. */
  inject: () => Promise<() => Promise<unknown>>
  /** PromQL expression that has a value while the failure is active. */
  observedExpr: string
  /** Number of scrape targets that are up during the failure. Defaults to all four. */
  targets?: number
  /** Simulated duration of the failure in minutes. */
  minutes: number
  /** All alerts that are firing at the end of the failure. */
  fires: readonly string[]
}>

type Repair = () => Promise<unknown>

export function buildFailureScenarios(fixture: AlertsFixture): Readonly<Record<string, FailureScenario>> {
  return { ...buildSessionFailures(fixture), ...buildComponentFailures(fixture), ...buildServiceFailures(fixture) }
}

function buildSessionFailures(fixture: AlertsFixture): Readonly<Record<string, FailureScenario>> {
  const { routers } = fixture
  return {
    'alerts when a router stops': {
      inject: async () => {
        await routers.stopRouter('router-1')
        return async () => await fixture.startRouter('router-1')
      },
      observedExpr: 'sum(metallb_bgp_session_up) == 3 and sum(metallb_bfd_session_up) == 3',
      minutes: 5,
      fires: ['MetalLBBGPSessionDown', 'MetalLBBFDSessionDown'],
    },
    'alerts when BFD packets are lost between a node and a router': {
      inject: async () =>
        await dropPackets(fixture, 'router-1', `ip saddr ${routers.getAddress('node-1')} udp dport 3784`),
      // The BGP session goes down with the BFD session, and is then re-established without BFD.
      observedExpr: 'sum(metallb_bfd_session_up) == 5 and sum(metallb_bgp_session_up) == 6',
      minutes: 5,
      fires: ['MetalLBBFDSessionDown'],
    },
    'alerts when BGP sessions flap three times': {
      inject: async () => {
        for (let time = 0; time < 3; time++) {
          await routers.router('router-2').runCommand('clear bgp *')
          await waitForBgpSessions(routers, { 'router-2': NODE_NAMES })
        }
        return async () => {}
      },
      observedExpr: 'sum(metallb_bgp_session_up) == 6',
      minutes: 2,
      fires: ['MetalLBBGPSessionFlapping'],
    },
  }
}

function buildComponentFailures(fixture: AlertsFixture): Readonly<Record<string, FailureScenario>> {
  const { routers } = fixture
  return {
    'alerts when a speaker dies': {
      inject: async () => {
        await routers.speaker('node-3').kill()
        return async () => await fixture.startSpeaker('node-3')
      },
      observedExpr: 'sum(metallb_bgp_session_up) == 4',
      targets: 3,
      minutes: 5,
      fires: ['MetalLBSpeakerDown'],
    },
    'alerts when a speaker is partitioned from the memberlist': {
      inject: async () => {
        const others = ['node-1', 'node-2'] as const
        const addresses = others.map((node) => routers.host(node).config.address)
        return await dropPackets(fixture, 'node-3', `ip saddr { ${addresses.join(', ')} }`)
      },
      observedExpr: 'min(metallb_speaker_memberlist_members) == 1',
      minutes: 5,
      fires: ['MetalLBSpeakerNotInMemberlist'],
    },
    'alerts when no controller is running': {
      inject: async () => {
        await fixture.controller.stop()
        return async () => await fixture.startController()
      },
      observedExpr: 'sum(metallb_bgp_session_up) == 6',
      targets: 3,
      minutes: 5,
      fires: ['MetalLBControllerDown'],
    },
  }
}

function buildServiceFailures(fixture: AlertsFixture): Readonly<Record<string, FailureScenario>> {
  const { cluster } = fixture.routers
  const create = (poolName: string, count: number) => async (): Promise<Repair> => {
    const names = Array.from({ length: count }, (_, at) => `${poolName}-${at}`)
    await forEachConcurrently(names, 8, async (name) => await fixture.createService(name, poolName))
    return async () =>
      await forEachConcurrently(names, 8, (name) => cluster.client.request('DELETE', `${SERVICES_PATH}/${name}`))
  }
  return {
    'alerts when a pool is exhausted': {
      inject: create('small', 4),
      observedExpr: 'metallb_allocator_addresses_in_use_total == metallb_allocator_addresses_total',
      minutes: 10,
      fires: [
        'MetalLBAddressPoolExhausted',
        ...[75, 85, 95].map((percent) => `MetalLBAddressPoolUsage${percent}Percent`),
      ],
    },
    'alerts when a BGPPeer references a missing BFD profile': {
      inject: async () => {
        const peer = { myASN: 64_496, peerASN: 64_510, peerAddress: '192.0.2.252', bfdProfile: 'missing' }
        await cluster.client.apply(buildMetallbObject('BGPPeer', 'invalid', peer, 'v1beta2'))
        return async () => await cluster.kubectl('delete', 'bgppeer', 'invalid', '-n', 'metallb-system')
      },
      observedExpr: 'sum(metallb_k8s_client_config_stale_bool) == 4',
      minutes: 2,
      fires: ['MetalLBStaleConfig'],
    },
    'alerts when no advertisement selects the pool of a Service': {
      inject: create('unadvertised', 1),
      observedExpr: 'sum(metallb_services_unannounced) == 1',
      minutes: 5,
      fires: ['MetalLBServiceNotAnnounced'],
    },
    'alerts when an external host claims the address of a Service': {
      inject: async () => {
        const claiming = [
          'arping',
          '-i',
          'eth0',
          '-W',
          '0.5',
          '-S',
          await cluster.waitForAddress('local'),
          fixture.routers.getAddress('router-1'),
        ]
        const externalHost = fixture.routers.host('client').spawn(claiming, 'pipe')
        return async () => externalHost.kill()
      },
      observedExpr: 'sum(metallb_layer2_conflicts_total) > 0',
      minutes: 1,
      fires: ['MetalLBAddressConflict'],
    },
  }
}

/** Makes a host drop incoming packets that match an nftables rule. Returns a function that removes the rule. */
async function dropPackets({ routers }: AlertsFixture, host: HostName, rule: string): Promise<Repair> {
  const table = `table inet lost {
    chain input { type filter hook input priority 0; ${rule} drop; }
  }
`
  await routers.host(host).run(['nft', '-f', '-'], table)
  return async () => await routers.host(host).run(['nft', 'delete', 'table', 'inet', 'lost'])
}
