// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeContainerFailure } from '../diagnostics/rollout.ts'
import { checkNodeStatus } from '../diagnostics/status-findings.ts'
import type { NodeStatusRow } from '../diagnostics/status-response.ts'
import { buildNotAnnouncedRemediation } from './remediation-hints.ts'

const HINT_CASES = [
  {
    reason: 'noMatchingAdvertisement',
    hint: 'Create an L2Advertisement or a BGPAdvertisement for the pool, or correct the selectors of an existing one or the labels that they select.',
  },
  { reason: 'announceFailed', hint: 'Correct spec.interfaces of the L2Advertisement.' },
  { reason: 'noEndpoints', hint: "Check that the Service's Pods are ready, and that its spec.selector matches them." },
  { reason: 'nodeLabeledExcludeBalancers', hint: 'Remove the label from the nodes that should receive traffic.' },
] as const
for (const { reason, hint } of HINT_CASES) {
  test(`buildNotAnnouncedRemediation appends the advice for ${reason}`, () => {
    assert.equal(buildNotAnnouncedRemediation({ reason, message: 'The cause.' }).message, `The cause. ${hint}`)
  })
}

const NODE: NodeStatusRow = {
  name: 'node-1',
  addresses: [],
  ready: true,
  speaker: false,
  excluded: false,
  networkUnavailable: false,
  leaving: null,
  drained: null,
  announces: null,
}

/** Returns the messages about the container itself, and about the node whose speaker it is. */
function describeFailure(image: string, reason: string): readonly string[] {
  const failure = { container: 'speaker', image, reason }
  const nodeFinding = checkNodeStatus({ ...NODE, pod: reason, failedContainers: [failure] })
  return [describeContainerFailure(failure), nodeFinding?.message ?? '']
}

for (const reason of ['ErrImagePull', 'ImagePullBackOff', 'ErrImageNeverPull']) {
  test(`the advice for ${reason} from localhost says how to set the registry, with and without Helm`, () => {
    for (const message of describeFailure('localhost/metallb-ts/speaker:v1', reason)) {
      assert.match(message, /image\.registry/)
      assert.match(message, /kustomization/)
    }
  })
}

for (const image of ['registry.example.org/metallb-ts/speaker:v1', 'localhost:5000/metallb-ts/speaker:v1']) {
  test(`the advice for a failed pull of ${image} does not ask for a registry`, () => {
    for (const message of describeFailure(image, 'ErrImagePull')) {
      assert.match(message, /imagePullSecrets/)
      assert.doesNotMatch(message, /image\.registry/)
    }
  })
}

test('the advice for a crashing image from localhost does not ask for a registry', () => {
  for (const message of describeFailure('localhost/metallb-ts/speaker:v1', 'CrashLoopBackOff')) {
    assert.doesNotMatch(message, /registry/)
  }
})

test('the advice for a node that is not ready says what to check', () => {
  assert.equal(
    checkNodeStatus({ ...NODE, ready: false })?.message,
    "Kubernetes has lost contact with node-1. Check the node's power, its network cable and its kubelet.",
  )
})

test('the messages about a missing image from localhost name the container, the image and both remedies', () => {
  const advice =
    'No registry is set for the image. Set the Helm value image.registry, or load the image on the node. Without Helm, set the registry under "images" in your kustomization.'

  assert.deepEqual(describeFailure('localhost/speaker:v1', 'ErrImagePull'), [
    `The container speaker is in ErrImagePull. Its image is localhost/speaker:v1. ${advice}`,
    `The speaker is not running on node-1. Its Pod is in ErrImagePull. The container speaker has the image localhost/speaker:v1. ${advice}`,
  ])
})

test('the advice for a tainted node without a speaker Pod has the toleration', () => {
  assert.equal(
    checkNodeStatus(NODE, ['dedicated'])?.message,
    "There is no speaker Pod on node-1. The node is tainted, so add {key: dedicated, operator: Exists} to the Helm value speaker.tolerations. If that does not help, check the nodeSelector and the affinity of the speakers' DaemonSet. If the node should not announce addresses, give it the label node.kubernetes.io/exclude-from-external-load-balancers.",
  )
})
