// SPDX-License-Identifier: Apache-2.0
/** Fetches from the API server the facts about the installation that the diagnostic checks need. */

import type { InstallationFacts, Lookup } from '../../findings/installation-facts.ts'
import { KUBE_PROXY_CONFIG_KEY, KUBE_PROXY_CONFIG_MAP } from '../../findings/kube-proxy-strict-arp.ts'
import { type KubeApi, MIN_WRITE_TIMEOUT_MS } from '../../kube/api.ts'
import { CONFIG_MAPS } from '../../kube/api-resources.ts'
import { getObject } from '../../kube/objects.ts'
import { awaitWithTimeout, type Clock } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { findLegacyConfigMap, findObsoleteCrds } from '../migration/legacy-resources.ts'
import { probeGuardPolicy } from './guard-probe.ts'
import { fetchSpeakerAccessProblems } from './speaker-access-lookup.ts'
import { checkWebhookReachability } from './webhook-probe.ts'

/** Reads the facts about the installation. A result of the last 10 s is reused unless `refresh` is set. */
export type InstallationReader = (refresh: boolean) => Promise<InstallationFacts>

export type InstallationReaderDeps = Readonly<{
  api: KubeApi
  namespace: string
  clock: Clock
  hasWebhooks: boolean
  /** The value of --check-guard-policy. */
  checksGuard: boolean
  log: Log
}>

/** Timeout for each lookup. A user is waiting, and a partial result is more useful than a slow one. */
const LOOKUP_TIMEOUT_MS = MIN_WRITE_TIMEOUT_MS + 500
/**
 * Time for which the facts about the installation that diagnostic checks need are cached. The CLI may ask every 2 s,
 * and the webhook probe can take 5 s.
 */
const CACHE_TTL_MS = 10_000

/** Creates the reader of the facts about the installation. */
export function createInstallationReader(deps: InstallationReaderDeps): InstallationReader {
  let cached: Readonly<{ facts: Promise<InstallationFacts>; atMs: number }> | null = null
  return (refresh) => {
    const atMs = deps.clock.monotonicMs()
    if (refresh || !cached || atMs - cached.atMs >= CACHE_TTL_MS) cached = { facts: fetchInstallationFacts(deps), atMs }
    return cached.facts
  }
}

/** Runs all lookups concurrently. Each fact is either a value or the error of its lookup. */
async function fetchInstallationFacts(deps: InstallationReaderDeps): Promise<InstallationFacts> {
  const { api, clock, namespace } = deps
  const findLeftovers = () =>
    Promise.all([findObsoleteCrds(api), findLegacyConfigMap(api, namespace)]).then((found) => found.flat())

  const [kubeProxy, obsoleteKinds, webhookError, speakerAccess, guardLookup] = await Promise.all([
    runLookup(clock, fetchKubeProxyConfig(api)),
    runLookup(clock, findLeftovers()),
    runLookup(clock, deps.hasWebhooks ? checkWebhookReachability(deps) : Promise.resolve(null)),
    runLookup(clock, fetchSpeakerAccessProblems(api, namespace)),
    deps.checksGuard ? runLookup(clock, probeGuardPolicy(deps)) : undefined,
  ])

  return {
    kubeProxy,
    obsoleteKinds,
    webhookError,
    speakerAccess,
    ...(guardLookup && { isGuardEnforced: guardLookup }),
  }
}

async function runLookup<T>(clock: Clock, work: Promise<T>): Promise<Lookup<T>> {
  const result = work.then(
    (value) => ({ value }),
    (error: unknown) => {
      if (error instanceof OperationalError) return { error: error.message }
      throw error
    },
  )

  const resultInTime = await awaitWithTimeout(clock, LOOKUP_TIMEOUT_MS, result)
  return resultInTime ?? { error: `no response within ${LOOKUP_TIMEOUT_MS / 1000} s` }
}

async function fetchKubeProxyConfig(api: KubeApi): Promise<string> {
  const configMap = await getObject(api, CONFIG_MAPS, KUBE_PROXY_CONFIG_MAP)
  return configMap?.data?.[KUBE_PROXY_CONFIG_KEY] ?? ''
}
