// SPDX-License-Identifier: Apache-2.0
/** Defines the failure scenarios that should raise an alert, and the alerts that each one fires. */
import { inParallel } from '../../lab/cluster/apply.ts'
import { metallb } from '../../lab/cluster/objects.ts'
import type { Whose } from './alerts-rules.ts'
import type { AlertsScene } from './alerts-scene.ts'
import { SERVICES } from './controller-stage.ts'
import { type HostName, NODES } from './routers-scene.ts'
import { sessionsAre } from './routers-sights.ts'

const AVAILABLE = 'kube_deployment_status_replicas_available{deployment="controller",namespace="metallb-system"}'
const UNAVAILABLE = 'kube_daemonset_status_number_unavailable{daemonset="speaker",namespace="metallb-system"}'

/** Values that kube-state-metrics reports for a healthy installation. */
export const KUBE = {
  'kube_deployment_spec_replicas{deployment="controller",namespace="metallb-system"}': 3,
  [AVAILABLE]: 3,
  [UNAVAILABLE]: 0,
} as const

export type Failure = Readonly<{
  /** Injects the failure. Resolves with a function that repairs it. */
  begin: () => Promise<() => Promise<unknown>>
  /** PromQL expression that has a value while the failure is active. */
  seen: string
  /** Number of scrape targets that are up during the failure. Defaults to all four. */
  targets?: number
  /** Simulated duration of the failure in minutes. */
  minutes: number
  /** The complete list of alerts, per rule set, that are firing at the end of the failure. */
  fires: Readonly<Partial<Record<Whose, readonly string[]>>>
  /** Values that kube-state-metrics reports during the failure. */
  kube?: Readonly<Partial<Record<keyof typeof KUBE, number>>>
}>

type Repair = () => Promise<unknown>

export function failuresOf(scene: AlertsScene): Readonly<Record<string, Failure>> {
  return { ...failuresOfSessions(scene), ...failuresOfPrograms(scene), ...failuresOfServices(scene) }
}

function failuresOfSessions(scene: AlertsScene): Readonly<Record<string, Failure>> {
  const { routers } = scene
  return {
    'alerts when a router stops': {
      begin: async () => {
        await routers.stopRouter('router-1')
        return async () => await scene.startRouter('router-1')
      },
      seen: 'sum(metallb_bgp_session_up) == 3 and sum(metallb_bfd_session_up) == 3',
      minutes: 5,
      fires: {
        chart: ['MetalLBBGPSessionDown', 'MetalLBBFDSessionDown'],
        availability: ['MetalLBBGPSessionDown', 'MetalLBBFDSessionDown'],
        enterprise: ['MetalLBBGPSessionDown'],
        clusters: ['MetalLBNoActiveEndpoints'],
      },
    },
    'alerts when BFD packets are lost between a node and a router': {
      begin: async () => await dropped(scene, 'router-1', `ip saddr ${routers.addressOf('node-1')} udp dport 3784`),
      // The BGP session goes down with the BFD session, and is then re-established without BFD.
      seen: 'sum(metallb_bfd_session_up) == 5 and sum(metallb_bgp_session_up) == 6',
      minutes: 5,
      fires: { chart: ['MetalLBBFDSessionDown'], availability: ['MetalLBBFDSessionDown'] },
    },
    'alerts when BGP sessions flap three times': {
      begin: async () => {
        for (let time = 0; time < 3; time++) {
          await routers.router('router-2').command('clear bgp *')
          await sessionsAre(routers, { 'router-2': NODES })
        }
        return async () => {}
      },
      seen: 'sum(metallb_bgp_session_up) == 6',
      minutes: 2,
      fires: { chart: ['MetalLBBGPSessionFlapping'] },
    },
  }
}

function failuresOfPrograms(scene: AlertsScene): Readonly<Record<string, Failure>> {
  const { routers } = scene
  return {
    'alerts when a speaker dies': {
      begin: async () => {
        await routers.speaker('node-3').kill()
        return async () => await scene.startSpeaker('node-3')
      },
      seen: 'sum(metallb_bgp_session_up) == 4',
      targets: 3,
      minutes: 5,
      fires: {
        chart: ['MetalLBSpeakerDown'],
        availability: ['MetalLBSpeakerDown'],
        enterprise: ['MetalLBSpeakerDown'],
        clusters: ['MetalLBClusterDown'],
      },
      kube: { [UNAVAILABLE]: 1 },
    },
    'alerts when a speaker is partitioned from the memberlist': {
      begin: async () => {
        const others = ['node-1', 'node-2'] as const
        const addresses = others.map((node) => routers.host(node).plan.address)
        return await dropped(scene, 'node-3', `ip saddr { ${addresses.join(', ')} }`)
      },
      seen: 'min(metallb_speaker_ring_members) == 1',
      minutes: 5,
      fires: { chart: ['MetalLBSpeakerNotInRing'] },
    },
    'alerts when no controller is running': {
      begin: async () => {
        await scene.controller.stop()
        return async () => await scene.startController()
      },
      seen: 'sum(metallb_bgp_session_up) == 6',
      targets: 3,
      minutes: 5,
      fires: {
        chart: ['MetalLBControllerDown'],
        availability: ['MetalLBControllerDown', 'MetalLBControllerCritical'],
        enterprise: ['MetalLBControllerDown'],
        clusters: ['MetalLBClusterDown'],
      },
      kube: { [AVAILABLE]: 0 },
    },
  }
}

function failuresOfServices(scene: AlertsScene): Readonly<Record<string, Failure>> {
  const { world } = scene.routers
  const create = (from: string, count: number) => async (): Promise<Repair> => {
    const names = Array.from({ length: count }, (_, at) => `${from}-${at}`)
    await inParallel(names, 8, async (name) => await scene.createService(name, from))
    return async () =>
      await inParallel(names, 8, async (name) => void (await world.client.request('DELETE', `${SERVICES}/${name}`)))
  }
  return {
    'alerts when a pool is exhausted': {
      begin: create('small', 4),
      seen: 'metallb_allocator_addresses_in_use_total == metallb_allocator_addresses_total',
      minutes: 10,
      fires: {
        chart: [
          'MetalLBAddressPoolExhausted',
          ...[75, 85, 95].map((percent) => `MetalLBAddressPoolUsage${percent}Percent`),
        ],
        availability: ['MetalLBPoolExhaustion'],
        enterprise: ['MetalLBIPPoolExhausted'],
        clusters: ['MetalLBIPPoolExhausted'],
      },
    },
    'alerts when a BGPPeer references a missing BFD profile': {
      begin: async () => {
        const peer = { myASN: 64_512, peerASN: 64_501, peerAddress: '192.168.1.3', bfdProfile: 'missing' }
        await world.client.apply(metallb('BGPPeer', 'held-back', peer, 'v1beta2'))
        return async () => await world.kubectl('delete', 'bgppeer', 'held-back', '-n', 'metallb-system')
      },
      seen: 'sum(metallb_k8s_client_config_stale_bool) == 4',
      minutes: 2,
      fires: { chart: ['MetalLBStaleConfig'] },
    },
    'alerts when no advertisement selects the pool of a Service': {
      begin: create('unadvertised', 1),
      seen: 'sum(metallb_services_unannounced) == 1',
      minutes: 5,
      fires: { chart: ['MetalLBServiceNotAnnounced'] },
    },
    'alerts when an external host claims the address of a Service': {
      begin: async () => {
        const claiming = ['arping', '-i', 'eth0', '-W', '0.5', '-S', await world.addressOf('local'), '192.168.1.1']
        const station = scene.routers.host('client').spawn(claiming, 'pipe')
        return async () => station.kill()
      },
      seen: 'sum(metallb_layer2_conflicts_total) > 0',
      minutes: 1,
      fires: { chart: ['MetalLBAddressConflict'] },
    },
  }
}

/** Makes a host drop incoming packets that match an nftables rule. Returns a function that removes the rule. */
async function dropped({ routers }: AlertsScene, at: HostName, rule: string): Promise<Repair> {
  const table = `table inet lost {
    chain input { type filter hook input priority 0; ${rule} drop; }
  }
`
  await routers.host(at).run(['nft', '-f', '-'], table)
  return async () => await routers.host(at).run(['nft', 'delete', 'table', 'inet', 'lost'])
}
