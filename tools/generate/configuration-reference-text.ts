// SPDX-License-Identifier: Apache-2.0
/** Hand-written parts of docs/reference/configuration.md, which is otherwise generated from the CRDs. */
import type {
  ALLOCATED_FROM_POOL_ANNOTATION_NAME,
  ServiceAnnotationName,
} from '../../src/model/service/service-annotations.ts'

export const REFERENCE_INTRODUCTION = `<!-- Generated from the CRDs and docs/reference/configuration.yaml by tools/generate/generate.ts: do not edit. -->

# Configuration

You configure metallb-ts with objects in its namespace, usually \`metallb-system\`, and with Service annotations. A
GlobalService belongs in the namespace of its Service.
This page lists every field. \`kubectl explain ipaddresspool.spec\` shows the same descriptions in a terminal.

| object | configures |
|---|---|
| [IPAddressPool](#ipaddresspool) | which addresses are assigned to Services |
| [L2Advertisement](#l2advertisement) | which nodes announce them with ARP and NDP |
| [BGPAdvertisement](#bgpadvertisement) | which BGP peers receive routes to them |
| [BGPPeer](#bgppeer), [BFDProfile](#bfdprofile), [Community](#community) | BGP sessions between nodes and routers |
| [AddressReservation](#addressreservation) | which addresses are reserved, and for which Service or namespaces |
| [GlobalService](#globalservice) | which clusters share an address, and which of them receives the traffic |
| [Service](#service) | per-Service settings |

You need a pool and at least one advertisement. Changes take effect immediately, without a restart.
[\`metallb check\`](../guides/dry-run.md) validates a file before you apply it. All examples are in
[configuration.yaml](configuration.yaml).

**Selectors.** Fields whose names end with \`Selectors\` are standard Kubernetes label selectors.
\`matchLabels\` lists labels and their values. \`matchExpressions\` lists requirements with \`key\`, \`operator\` (\`In\`, \`NotIn\`,
\`Exists\` or \`DoesNotExist\`) and \`values\`. A selector matches if all its requirements do. A list of selectors matches if any
of them does.\n`

/** A test in src/admission/session-changes.test.ts compares this table with the speaker's rule. */
export const SESSION_RESET_SECTION = `
### Which edits reset a session

| field | does an edit reset the sessions? |
|---|---|
| \`peerAddress\`, \`interface\`, \`dynamicAddress\`, \`peerPort\`, \`sourceAddress\`, \`vrf\`, \`ttlSecurityHops\` | Yes. |
| \`peerASN\`, \`dynamicASN\`, \`localASN\`, \`routerID\`, \`holdTime\`, \`dualStackAddressFamily\`, \`enableGracefulRestart\`, \`gracefulRestart\` | Yes. |
| \`password\`, \`passwordSecret\` | Yes, if the password changes. An edit of the Secret does so too. |
| \`myASN\` | Yes, unless \`localASN\` is set. |
| \`keepaliveTime\` | Yes, unless \`holdTime\` is set, because the hold time then follows it. |
| \`bfdProfile\` | Only its removal, which routers [take for a failure](../guides/bgp.md#fast-failure-detection). Another profile, or an edit of the profile, keeps the sessions. |
| \`ebgpMultiHop\` | Only with \`bfdProfile\`, because the BFD session is replaced. |
| \`nodeSelectors\` | Only on the nodes that no longer match, whose sessions end. |
| \`connectTime\`, \`passive\`, \`disableMP\` | No. |

A renamed BGPPeer keeps its sessions if it has [\`metallb.io/replaces\`](../guides/change-a-pool.md#rename-or-split).
`

type Annotation = Readonly<{ description: string; defaultText: string }>

/**
 * Documentation of each Service annotation, keyed by name without the prefix. The type ensures that none is missing.
 */
export const SERVICE_ANNOTATION_DOCS: Readonly<
  Record<ServiceAnnotationName | typeof ALLOCATED_FROM_POOL_ANNOTATION_NAME, Annotation>
> = {
  'address-pool': {
    description: 'Name of the IPAddressPool to allocate the address from.',
    defaultText: 'any pool that matches the Service',
  },
  loadBalancerIPs: {
    description: 'The requested address, or an IPv4 and an IPv6 address separated by a comma. They must be in a pool.',
    defaultText: 'a free address',
  },
  'allow-shared-ip': {
    description:
      'Services with the same sharing key may share an address if they use different ports. With `externalTrafficPolicy: Local` they must also select the same Pods.',
    defaultText: 'the address is not shared',
  },
  'allow-different-backends': {
    description:
      'With `"true"` on all Services that share an address, they may have [different Pods and traffic policies](../guides/services.md#share-between-different-pods). Alpha.',
    defaultText: 'they must match',
  },
  healthCheckNodePort: {
    description:
      'Each node sends `GET /` to this local port. A node that does not get status 200 does not announce the Service, as long as another node does ([details](../guides/layer2.md#health-checks)).',
    defaultText: 'no health check',
  },
  'data-path-probes': {
    description:
      'With `"false"`, speakers send no [TCP probes](network-traffic.md#data-path-probes) to this Service, and it is reported as not checked. Use it if a NetworkPolicy or firewall admits only clients outside the cluster.',
    defaultText: 'the Service is probed',
  },
  'announce-without-endpoints': {
    description:
      'With `"true"` and `externalTrafficPolicy: Cluster`, the Service is [announced even without a ready endpoint](../guides/services.md#announce-a-service-without-endpoints).',
    defaultText: 'it needs an endpoint',
  },
  'ip-allocated-from-pool': {
    description:
      'Name of the pool from which the address was allocated. Do not set it. If another program removes or changes it, it is restored only with the next change of the status.',
    defaultText: 'the controller adds it',
  },
}

export const SERVICE_AND_NODE_SECTIONS = `The older prefix \`metallb.universe.tf/\` works, too. If clusters share a Service, their fleet controllers add
\`fleet.metallb.io/address\` and \`fleet.metallb.io/rank\`. Do not set these: from Kubernetes 1.30 on, an admission
policy refuses them from users who may not write the status of GlobalServices.

The Helm value \`compatibility\` adds [the annotations of Cilium and kube-vip](other-load-balancers.md).

These fields of a Service also matter:

| field of \`spec\` | meaning |
|---|---|
| \`type\` | Only Services of type \`LoadBalancer\` get an address. |
| \`loadBalancerClass\` | Services of another class are left to [another load balancer](../guides/install.md#two-load-balancers). |
| \`externalTrafficPolicy\` | With \`Local\`, only nodes with a Pod of the Service announce it, and Pods see the address of the client. With \`Cluster\`, the default, any node does, and Pods see the address of a node. |
| \`ipFamilyPolicy\` | With \`PreferDualStack\` or \`RequireDualStack\`, the Service gets an IPv4 and an IPv6 address of one pool. |
| \`loadBalancerIP\` | The same as the annotation \`loadBalancerIPs\` with one address. Deprecated in Kubernetes. |

## Node

| on a Node | meaning |
|---|---|
| annotation \`metallb.io/drain\` | The node [hands its addresses over](../guides/maintenance.md) to other nodes. The value is a human-readable reason. |
| annotation \`metallb.io/acknowledged-warnings\` | Comma-separated codes of [warnings that are intended](cli-results.md#acknowledging-a-warning). It also works on pools, advertisements, BGPPeers, BFDProfiles and Communities. |
| label \`node.kubernetes.io/exclude-from-external-load-balancers\` | The node announces nothing. [A control-plane node only ranks last](../concepts/election.md#control-plane-nodes). |

[Flags](flags.md) and the [Helm values](helm-values.md) configure the programs themselves.
`
