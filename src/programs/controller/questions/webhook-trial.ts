// SPDX-License-Identifier: Apache-2.0
/** Finds out whether the API server can call the webhooks. */
import { type KubeApi, KubeFault } from '../../../kube/api.ts'
import { COMMUNITIES, pathOf } from '../../../kube/resource.ts'
import { listAt } from '../../../lib/unchecked.ts'
import { CONFIGURATION_NAME, TRIAL_NAME, WEBHOOK_CONFIGURATIONS } from '../webhooks/injection.ts'

const PATIENCE_MS = 3000
const DENIED = 'denied the request'
/** What comes before the reason in the words of the API server. */
const BEFORE_REASON = 'failed to call webhook: '

type Place = Readonly<{ api: Pick<KubeApi, 'request'>; namespace: string }>

/**
 * Returns why the API server cannot call the webhooks; null if it can, or if no webhook is registered. Only a webhook
 * refuses this object, which is a trial and never stored. Throws KubeFault.
 */
export async function whyUncalled({ api, namespace }: Place): Promise<string | null> {
  const query = { fieldSelector: `metadata.name=${CONFIGURATION_NAME}` }
  const registered = await api.request({ method: 'GET', path: pathOf(WEBHOOK_CONFIGURATIONS), query })
  if (listAt(registered, 'items').length === 0) return null
  const { group, version, kind } = COMMUNITIES
  const metadata = { name: TRIAL_NAME, namespace }
  const body = {
    apiVersion: `${group}/${version}`,
    kind,
    metadata,
    spec: { communities: [{ name: 'wrong', value: 'wrong' }] },
  }
  const path = pathOf(COMMUNITIES, { namespace })
  try {
    await api.request({ method: 'POST', path, query: { dryRun: 'All' }, body, timeoutMs: PATIENCE_MS })
    return 'it accepts a wrong object'
  } catch (thrown) {
    if (!(thrown instanceof KubeFault)) throw thrown
    return reasonIn(thrown)
  }
}

function reasonIn(fault: KubeFault): string | null {
  const { message, kind } = fault
  if (message.includes(DENIED)) return null
  if (kind.code === 'timeout') return `no answer within ${PATIENCE_MS / 1000} s`
  const at = message.indexOf(BEFORE_REASON)
  if (at < 0) throw fault
  return message.slice(at + BEFORE_REASON.length)
}
