// SPDX-License-Identifier: Apache-2.0
/** Checks with a dry-run request whether the API server can call the admission webhooks. */
import { type KubeApi, KubeFault } from '../../../kube/api.ts'
import { COMMUNITIES, pathOf } from '../../../kube/resource.ts'
import { listAt } from '../../../lib/unchecked.ts'
import { CONFIGURATION_NAME, TRIAL_NAME, WEBHOOK_CONFIGURATIONS } from '../webhooks/injection.ts'

const PATIENCE_MS = 3000
const DENIED = 'denied the request'
/** The text that precedes the cause in the API server's error message. */
const BEFORE_REASON = 'failed to call webhook: '

type Place = Readonly<{ api: Pick<KubeApi, 'request'>; namespace: string }>

/**
 * Returns why the API server cannot call the webhooks, or null if it can or none is registered. It creates, as a dry
 * run, an invalid Community that only a webhook denies. Throws KubeError.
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
