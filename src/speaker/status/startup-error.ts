// SPDX-License-Identifier: Apache-2.0

import { buildConfigurationStateStatus } from '../../daemon/configuration-state-status.ts'
import { fetchOwnPodOwnerReference, type SelfPodOptions } from '../../daemon/self-pod.ts'
import { StatusWriteQueue } from '../../daemon/status-write-queue.ts'
import { ResourceVersionTracker } from '../../kube/resource-versions.ts'
import { createStatusWriter } from '../../kube/status-writer.ts'

/**
 * Writes the reason why this speaker cannot start to the ConfigurationState `speaker-<node>`. Once the speaker starts,
 * the status reporter takes over the object and clears the error.
 */
export async function reportStartupError(
  message: string,
  options: SelfPodOptions & Readonly<{ node: string }>,
): Promise<void> {
  const { api, namespace, node, clock, log } = options

  const { signal } = new AbortController() // Closing the API client aborts the request.
  const owner = await fetchOwnPodOwnerReference(options, signal)
  const common = { api, versions: new ResourceVersionTracker(), mayWrite: () => true, clock }
  const sink = createStatusWriter({ ...common, component: 'speaker', nodeName: node, getOwner: () => owner })

  const wallMs = clock.wallMs()
  const status = buildConfigurationStateStatus({
    type: 'configReconcilerValid',
    summary: message,
    currentStatus: null,
    wallMs,
  })

  const object = { kind: 'ConfigurationState', namespace, name: `speaker-${node}` }
  if (status) new StatusWriteQueue(sink, log, clock).enqueueStatus({ object, status, annotations: {} })
}
