// SPDX-License-Identifier: Apache-2.0
/** Tests that `status` and `explain` name the cause when one node of several cannot announce. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildNodeObject, NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import type { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import { buildLoadBalancer, createDiagnosedCluster } from '../../../test/framework/fake/diagnosed-cluster.ts'
import {
  BGP_SESSION_STATES,
  CONFIGURATION_STATES,
  DAEMON_SETS,
  ENDPOINT_SLICES,
  EVENTS,
  NODES,
  PODS,
  SERVICES,
} from '../../kube/api-resources.ts'
import { runExplain } from '../explain/main.ts'
import { runStatus } from './main.ts'

type Api = FakeCommandContext['cluster']['api']

const LABELS = { component: 'speaker', 'app.kubernetes.io/component': 'speaker' }
const buildMetadata = (name: string) => ({ metadata: { namespace: NAMESPACE, name, labels: LABELS } })

function addNodeWithoutSession(api: Api, name: string, annotations = {}): void {
  const node = buildNodeObject(name)
  api.put(NODES, { ...node, metadata: { ...node.metadata, annotations } })
  api.put(PODS, { ...buildMetadata(`speaker-${name}`), spec: { nodeName: name }, status: { phase: 'Running' } })
  api.put(CONFIGURATION_STATES, buildMetadata(`speaker-${name}`))
  const status = { node: name, bgpPeer: 'tor', peer: '10.0.0.254', bgpStatus: 'Active', message: 'closed' }
  api.put(BGP_SESSION_STATES, { ...buildMetadata(`${name}-tor`), status })
}

function rejectSpeakerPod(api: Api, desiredNumberScheduled: number): void {
  api.put(NODES, buildNodeObject('node-2'))
  api.put(DAEMON_SETS, {
    ...buildMetadata('speaker'),
    spec: { template: buildMetadata('') },
    status: { observedGeneration: 1, desiredNumberScheduled },
  })
  const involvedObject = { kind: 'DaemonSet', name: 'speaker' }
  api.put(EVENTS, { ...buildMetadata('e'), reason: 'FailedCreate', involvedObject, message: 'violates PodSecurity' })
}

/** Adds a speaker Pod of a DaemonSet. A higher revision is newer. */
function addRevisionPod(api: Api, node: string, revision: number, { isReady }: Readonly<{ isReady: boolean }>): void {
  const { metadata } = buildMetadata(revision === 1 ? `speaker-${node}` : `speaker-${node}-${revision}`)
  const labels = { ...LABELS, 'controller-revision-hash': String(revision) }
  const ownerReferences = [{ kind: 'DaemonSet', name: 'speaker' }]
  api.put(PODS, {
    metadata: { ...metadata, labels, ownerReferences, creationTimestamp: `200${revision}-01-01T00:00:00Z` },
    spec: { nodeName: node },
    status: { phase: 'Running', conditions: [{ type: 'Ready', status: isReady ? 'True' : 'False' }] },
  })
}

function addStandby(api: Api): void {
  addRevisionPod(api, 'node-1', 1, { isReady: true })
  addRevisionPod(api, 'node-1', 2, { isReady: false })
}

function rejectSurgePod(api: Api, updatedNumberScheduled: number): void {
  api.put(DAEMON_SETS, {
    ...buildMetadata('speaker'),
    spec: { template: buildMetadata(''), updateStrategy: { type: 'RollingUpdate', rollingUpdate: { maxSurge: 1 } } },
    status: { observedGeneration: 1, desiredNumberScheduled: 1, updatedNumberScheduled },
  })
  const involvedObject = { kind: 'DaemonSet', name: 'speaker' }
  api.put(EVENTS, { ...buildMetadata('e'), reason: 'FailedCreate', involvedObject, message: 'exceeded quota: pods' })
}

function disableLayer2(api: Api): void {
  const finding = { code: 'layer2Disabled', message: 'no CAP_NET_RAW' }
  const conditions = [{ type: 'metallb.io/layer2Disabled', status: 'True', message: finding.message }]
  api.put(CONFIGURATION_STATES, { ...buildMetadata('speaker-node-1'), status: { conditions, findings: [finding] } })
}

const CASES: readonly Readonly<{ name: string; explain?: string[]; arrange(api: Api): void; expected: RegExp }>[] = [
  {
    name: 'status names the node on which a new speaker hangs, and not the node whose standby waits for it',
    arrange(api) {
      addStandby(api)
      api.put(NODES, buildNodeObject('node-2'))
      addRevisionPod(api, 'node-2', 2, { isReady: false })
    },
    expected: /^(?!.*(on node-1|Several speaker Pods)).*The speaker Pod on node-2 is not ready/,
  },
  {
    name: 'status names a standby that does not become ready although no other node holds it back',
    arrange: addStandby,
    expected: /The speaker Pod on node-1 is not ready/,
  },
  {
    name: 'status explains a handover that a quota has stalled',
    arrange: (api) => rejectSurgePod(api, 0),
    expected: /the rollout has stalled.* Kubernetes says: exceeded quota/,
  },
  {
    name: 'status ignores the Event of a quota once the handover has finished',
    arrange(api) {
      rejectSurgePod(api, 1)
      disableLayer2(api)
    },
    expected: /^(?!.*quota)/,
  },
  {
    name: 'status names the taint of a node without a speaker',
    arrange(api) {
      const taints = ['node.kubernetes.io/unschedulable', 'dedicated'].map((key) => ({ key, effect: 'NoSchedule' }))
      api.put(NODES, { ...buildNodeObject('node-2'), spec: { taints } })
    },
    expected:
      /no speaker Pod on node-2.* add \{key: dedicated, operator: Exists\} to the Helm value speaker.tolerations/,
  },
  {
    name: 'status does not mention tolerations for a node without a taint',
    arrange: (api) => api.put(NODES, buildNodeObject('node-2')),
    expected: /^(?!.*tolera).*speakerMissing.*Check the nodeSelector/,
  },
  {
    name: 'explain service advises a toleration, and does not give up client addresses, if its Pod is on a tainted node',
    explain: ['service', 'local'],
    arrange(api) {
      api.put(NODES, { ...buildNodeObject('node-2'), spec: { taints: [{ key: 'dedicated', effect: 'NoSchedule' }] } })
      const conditions = [{ type: 'metallb.io/Announced', status: 'False', reason: 'NoSpeakerOnEligibleNodes' }]
      api.put(SERVICES, {
        ...buildLoadBalancer('default/local', '192.0.2.11', { externalTrafficPolicy: 'Local' }),
        status: { loadBalancer: { ingress: [{ ip: '192.0.2.11' }] }, conditions },
      })
      api.put(ENDPOINT_SLICES, {
        metadata: { namespace: 'default', name: 'local', labels: { 'kubernetes.io/service-name': 'local' } },
        endpoints: [{ addresses: ['10.244.1.5'], nodeName: 'node-2', conditions: { ready: true } }],
      })
    },
    expected: /^(?!.*SUGGESTED FIX).*speaker.tolerations/,
  },
  {
    name: 'status names Pod Security if it rejects only one speaker',
    arrange: (api) => rejectSpeakerPod(api, 2),
    expected: /Pod Security forbids new speaker Pods.* Affects: Node node-2 .*enforce=privileged/,
  },
  {
    name: 'status ignores an old rejection if the DaemonSet has all its Pods',
    arrange: (api) => rejectSpeakerPod(api, 1),
    expected: /^(?!.*Pod Security).*speakerMissing/,
  },
  {
    name: 'status does not count a speaker without CAP_NET_RAW as fully able to announce',
    arrange: disableLayer2,
    expected: /NODES 0 of 1 can announce, 1 more only by BGP no CAP_NET_RAW \(layer2Disabled\) Affects: Node node-1/,
  },
  {
    name: 'explain node says that a speaker without CAP_NET_RAW announces only by BGP',
    explain: ['node', 'node-1'],
    arrange: disableLayer2,
    expected: /^Node node-1 can announce addresses only by BGP/,
  },
  {
    name: 'status suggests adding a neighbor if only some nodes have no session',
    arrange: (api) => addNodeWithoutSession(api, 'node-2'),
    expected: /is down.* closed.* Other nodes have a session.* as a neighbor/,
  },
  {
    name: 'explain peer refers to the problems only for the nodes that they list',
    explain: ['peer', 'tor'],
    arrange(api) {
      addNodeWithoutSession(api, 'node-2')
      addNodeWithoutSession(api, 'node-3', { 'metallb.io/drain': 'work' })
    },
    expected: /node-2: see the problem above \(noSession\).* node-3: Active: closed/,
  },
]
for (const { name, explain, arrange, expected } of CASES) {
  test(name, async () => {
    const context = createDiagnosedCluster()
    arrange(context.cluster.api)
    const options = { output: 'table' }
    const status = await context.run(() =>
      explain ? runExplain(context, explain, options) : runStatus(context, options),
    )
    assert.match(context.stdout.replaceAll(/\s+/g, ' '), expected)
    assert.equal(status, 1)
  })
}
