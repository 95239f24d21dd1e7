// SPDX-License-Identifier: Apache-2.0
/** Hand-written parts of docs/configuration.md, which is otherwise generated from the CRDs. */
import type { ALLOCATED_FROM_POOL_NAME, AnnotationName } from '../src/model/annotations.ts'

export const REFERENCE_INTRODUCTION = `<!-- Generated from the CRDs and docs/configuration.yaml by tools/generate.ts: do not edit. -->

# Configuration

You configure metallb-ts with objects in its namespace, usually \`metallb-system\`, and with annotations of Services. A
GlobalService belongs in the namespace of its Service.
This page lists every field. \`kubectl explain ipaddresspool.spec\` shows the same in a terminal.

| object | decides |
|---|---|
| [IPAddressPool](#ipaddresspool) | which addresses Services get |
| [L2Advertisement](#l2advertisement) | which nodes answer for them on the local network |
| [BGPAdvertisement](#bgpadvertisement) | which routers get routes to them |
| [BGPPeer](#bgppeer), [BFDProfile](#bfdprofile), [Community](#community) | how the nodes talk to the routers |
| [AddressReservation](#addressreservation) | which address is held for whom |
| [GlobalService](#globalservice) | which clusters share an address, and which of them gets the traffic |
| [Service](#service) | what one Service asks for |

You need a pool and at least one advertisement. Changes take effect at once, without a restart.
[\`metallb check\`](guides/dry-run.md) finds mistakes before you apply a file. All examples are in
[configuration.yaml](configuration.yaml).

**Selectors.** Fields whose names end with \`Selectors\` choose objects by their labels, as everywhere in Kubernetes.
\`matchLabels\` names labels and their values. \`matchExpressions\` has conditions with \`key\`, \`operator\` (\`In\`, \`NotIn\`,
\`Exists\` or \`DoesNotExist\`) and \`values\`. One selector matches if everything in it does. Of several selectors, one is
enough.
`

type Annotation = Readonly<{ description: string; defaultText: string }>

/**
 * Documentation of each Service annotation, keyed by name without the prefix. The type ensures that none is missing.
 */
export const SERVICE_ANNOTATION_DOCS: Readonly<Record<AnnotationName | typeof ALLOCATED_FROM_POOL_NAME, Annotation>> = {
  'address-pool': {
    description: 'Name of the IPAddressPool that gives the address.',
    defaultText: 'any pool that is for this Service',
  },
  loadBalancerIPs: {
    description:
      'The address that the Service gets, or an IPv4 and an IPv6 address with a comma between them. A pool must have them.',
    defaultText: 'a free address',
  },
  'allow-shared-ip': {
    description:
      'Services with the same text here may share an address, if they use different ports. With `externalTrafficPolicy: Local` they must also select the same Pods.',
    defaultText: 'an address of its own',
  },
  healthCheckNodePort: {
    description:
      'Each node sends `GET /` to this port of its own. A node that does not answer 200 does not announce the Service, while another one does ([details](guides/layer2.md#health-checks)).',
    defaultText: 'no health check',
  },
  'ip-allocated-from-pool': {
    description: 'Name of the pool that gave the address. Do not set it.',
    defaultText: 'the controller adds it',
  },
}

export const SERVICE_AND_NODE_SECTIONS = `The older prefix \`metallb.universe.tf/\` works, too. If clusters share a Service, their fleet controllers add
\`fleet.metallb.io/address\`, \`fleet.metallb.io/rank\` and \`fleet.metallb.io/permits\`. Do not set these: from Kubernetes 1.30 on, an admission
policy refuses the first two from users who may not write the status of GlobalServices.

These fields of a Service also matter:

| field of \`spec\` | meaning |
|---|---|
| \`type\` | Only Services of type \`LoadBalancer\` get an address. |
| \`loadBalancerClass\` | Services of another class are left to [another load balancer](guides/install.md#two-load-balancers). |
| \`externalTrafficPolicy\` | With \`Local\`, only nodes with a Pod of the Service announce it, and Pods see the address of the client. With \`Cluster\`, the default, any node does, and Pods see the address of a node. |
| \`ipFamilyPolicy\` | With \`PreferDualStack\` or \`RequireDualStack\`, the Service gets an IPv4 and an IPv6 address of one pool. |
| \`loadBalancerIP\` | The same as the annotation \`loadBalancerIPs\` with one address. Deprecated in Kubernetes. |

## Node

| on a Node | meaning |
|---|---|
| annotation \`metallb.io/drain\` | The node [hands its addresses over](guides/maintenance.md) to other nodes. The value is the reason, for people. |
| label \`node.kubernetes.io/exclude-from-external-load-balancers\` | The node announces nothing. [Some clusters ignore it](errors.md#excludelabelignored). |

[Flags](flags.md) and the [values of the Helm chart](../deploy/helm/metallb/values.yaml) configure the programs themselves.
`
