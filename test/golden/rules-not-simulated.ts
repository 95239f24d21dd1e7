// SPDX-License-Identifier: Apache-2.0
/**
 * Behaviour rules for allocation, announcement and configuration that no golden case can cover, because they involve
 * time, packets, sessions or requests. Every rule is listed either here or in rules.ts, never in both.
 */

type UnsimulatedRule = Readonly<{ id: string; description: string; reason: string }>

const NEEDS_CLOCK = 'simulate has no clock and reports only the final state'
const NEEDS_NETWORK = 'simulate sends and receives no packets'
const NEEDS_WEBHOOK = 'simulate evaluates complete states, not individual admission requests'
const NEEDS_API_WRITES = 'simulate does not write to a cluster'

function defineUnsimulatedRules(reason: string, rules: Readonly<Record<string, string>>): UnsimulatedRule[] {
  return Object.entries(rules).map(([id, description]) => ({ id, description, reason }))
}

export const UNSIMULATED_RULES: readonly UnsimulatedRule[] = [
  ...defineUnsimulatedRules(NEEDS_CLOCK, {
    'controller-retry-backoff': 'a failed reconcile is retried with exponential backoff from 5 ms to 1000 s',
    'controller-refused-waits':
      'a Service whose allocation failed is requeued when an address is freed, not by a timer',
    'controller-gated-start': 'Services are not reconciled individually until the first full sync has succeeded',
    'layer2-rescan': 'interfaces are rescanned every 10 s',
    'bgp-no-debounce': 'an UPDATE is sent within one event-loop tick of the change',
    'ext-health-rise-fall': 'a health check passes after 2 successful probes and fails after 3 failed ones',
    'ext-announced-condition': 'the Announced condition turns False 10 s after the last node stops announcing',
    'ext-watch-interval': 'speakers exchange BFD packets every 100 ms',
  }),
  ...defineUnsimulatedRules(NEEDS_NETWORK, {
    'layer2-arp-reply': 'ARP requests for announced addresses get the correct replies',
    'layer2-ndp-reply': 'neighbor solicitations for announced addresses get the correct advertisements',
    'layer2-ndp-groups': 'solicited-node multicast groups are joined and left with their addresses',
    'layer2-gratuitous': 'a new owner sends a burst of gratuitous ARP or NDP frames',
    'layer2-interface-excluded': 'excluded interfaces, bridge ports and NOARP interfaces have no responder',
    'layer2-members': 'memberlist determines the live speakers, whereas simulate uses --speakers',
    'bgp-open': 'the OPEN has the correct contents, and an invalid OPEN from a peer is rejected',
    'bgp-hold-timer': 'a session closes when the hold timer expires',
    'bgp-next-hop': 'the next hop is the local address of the session',
    'bgp-local-pref-internal': 'LOCAL_PREF is sent only to iBGP peers and defaults to 100',
    'bgp-session-kept': "a route change resets no session, and a peer change resets only that peer's session",
    'bgp-withdraw': 'a prefix is withdrawn only when no Service uses it any more',
    'bgp-md5': "the password signs the session's TCP segments with MD5",
    'ext-graceful-restart': 'routes survive a graceful restart of the speaker',
    'ext-source-address-missing': 'a node without the sourceAddress does not dial and reports no error',
    'ext-passive': 'a passive peer is never dialled',
    'ext-ttl-255': 'packets are sent with TTL 255, and ttlSecurityHops sets the minimum incoming TTL',
    'ext-strict-start': 'with strictStart, BGP waits for BFD',
    'ext-drain': 'on SIGTERM, routes are withdrawn before the speaker exits',
  }),
  ...defineUnsimulatedRules(NEEDS_WEBHOOK, {
    'webhook-namespace': "objects can be created only in the controller's namespace",
    'webhook-transient': 'a reference to an object that does not exist yet is admitted',
    'webhook-bfd-delete': 'a BFDProfile that is in use cannot be deleted',
    'webhook-disable-mp': 'disableMP is admitted with a warning',
    'webhook-conversion': 'BGPPeers are converted between API versions without loss',
  }),
  ...defineUnsimulatedRules(NEEDS_API_WRITES, {
    'controller-write-changed': 'a Service is written only when it changes',
    'controller-annotation-pool': 'the allocated pool is recorded in an annotation',
    'controller-pool-status': 'usage counters are written to the pool status',
    'controller-stale-gauge': 'a metric reports that the configuration in use is stale',
    'controller-condition': 'ConfigurationState reports configuration errors',
    'ext-address-condition': 'the AddressAssigned condition is written together with the address',
    'ext-failure-metric': 'persistent allocation failures are counted again every minute',
    'layer2-status-object': 'ServiceL2Status names the announcing node',
    'bgp-status-object': 'ServiceBGPStatus names the peers',
    'speaker-events':
      "the speakers emit nodeAssigned and announceFailed, whereas simulate shows only the controller's events",
    'ext-lease': 'only the leader among several controllers allocates',
  }),
]
