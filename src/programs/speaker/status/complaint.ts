// SPDX-License-Identifier: Apache-2.0
import { openSink } from '../../../kube/sink.ts'
import { Versions } from '../../../kube/versions.ts'
import { nextConfigurationState } from '../../daemon/configuration-state.ts'
import { findOwnPod, type OwnPodOptions } from '../../daemon/own-pod.ts'
import { Writer } from '../../daemon/writer.ts'

/**
 * Writes the reason why this speaker cannot start to the ConfigurationState `speaker-<node>`. Once the speaker starts,
 * the status reporter takes over the object and clears the error.
 */
export async function complain(why: string, options: OwnPodOptions & Readonly<{ node: string }>): Promise<void> {
  const { api, namespace, node, clock, log } = options
  const owner = await findOwnPod(options, new AbortController().signal) // Closing the API client aborts the request.
  const common = { api, versions: new Versions(), mayWrite: () => true, clock }
  const sink = openSink({ ...common, component: 'speaker', nodeName: node, owner: () => owner })
  const wallMs = clock.wallMs()
  const status = nextConfigurationState({ type: 'configReconcilerValid', summary: why, said: null, wallMs })
  const object = { kind: 'ConfigurationState', namespace, name: `speaker-${node}` }
  if (status) new Writer(sink, log, clock).status({ object, status, annotations: {} })
}
