// SPDX-License-Identifier: Apache-2.0
/** Applies the policy for credential plugins in kuberc, the file with the user's preferences for kubectl. */
import { readFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join, normalize } from 'node:path'
import * as v from 'valibot'
import { createKubeConfigError } from '../../kube/config.ts'
import { getErrorCode, getErrorMessage } from '../../lib/errors.ts'
import { runToCompletion } from '../../lib/steps.ts'
import { writeTerminalSafeOutput } from '../../lib/terminal-escape.ts'
import { decodeManifestText } from '../../manifests/decode-text.ts'
import { parseDocument, splitDocuments } from '../../manifests/parse-documents.ts'
import { findExecutable } from './find-executable.ts'

const Text = v.nullish(v.string(), '')

/** An entry of the allowlist, as its command. In v1beta1, `name` is an older name of that field. */
const Entry = v.pipe(
  v.nullish(v.object({ command: Text }), {}),
  v.transform(({ command }) => command),
)
const BetaEntry = v.pipe(
  v.nullish(v.object({ command: Text, name: Text }), {}),
  v.check(({ command, name }) => !command || !name || command === name),
  v.transform(({ command, name }) => command || name),
)

const definePreference = (version: string, entry: typeof Entry | typeof BetaEntry) =>
  v.object({
    apiVersion: v.literal(`kubectl.config.k8s.io/${version}`),
    kind: v.literal('Preference'),
    credentialPluginPolicy: Text,
    credentialPluginAllowlist: v.nullish(v.array(entry)),
  })

const Preference = v.union([
  definePreference('v1', Entry),
  definePreference('v1beta1', BetaEntry),
  // This version has no policy.
  v.object({ apiVersion: v.literal('kubectl.config.k8s.io/v1alpha1'), kind: v.literal('Preference') }),
])

type PluginPolicy = Readonly<{
  credentialPluginPolicy?: string
  credentialPluginAllowlist?: readonly string[] | null | undefined
}>

/**
 * Returns why kuberc forbids the program at `executable`, or null if it may run. Throws an OperationalError with code
 * `badKubeConfig` if the policy is invalid, or if the file that KUBERC names cannot be used.
 */
export function findPluginDenial(executable: string, env: NodeJS.ProcessEnv): string | null {
  if (env['KUBERC'] === 'off') return null

  const path = env['KUBERC'] || join(env['HOME'] || homedir(), '.kube', 'kuberc')
  const policy = loadPolicy(path, { isRequired: Boolean(env['KUBERC']) })
  const problem = findPolicyProblem(policy)
  if (problem) throw createKubeConfigError(`${path}: ${problem}`)

  const { credentialPluginPolicy: type, credentialPluginAllowlist: allowlist } = policy
  if (type === 'DenyAll') return `credentialPluginPolicy in ${path} is DenyAll`

  // Symbolic links are not resolved, because one program may behave differently under each of its names.
  const isAllowed = !allowlist || allowlist.some((command) => findExecutable(command, env) === executable)
  return isAllowed ? null : `credentialPluginAllowlist in ${path} does not list ${executable}`
}

/** Like kubectl, this only warns about an unusable file, unless the user has named it. */
function loadPolicy(path: string, { isRequired }: Readonly<{ isRequired: boolean }>): PluginPolicy {
  try {
    return parsePolicy(readFileSync(path))
  } catch (error) {
    const message = `cannot read the kuberc ${path}: ${getErrorMessage(error)}`
    if (isRequired) throw createKubeConfigError(message)

    if (getErrorCode(error) !== 'ENOENT') writeTerminalSafeOutput(`warning: ${message}\n`, process.stderr)
    return {}
  }
}

/** Returns the policy of the first valid Preference. A file may have one for each version of kubectl. */
function parsePolicy(bytes: Uint8Array): PluginPolicy {
  const { text } = decodeManifestText(bytes)
  if (text.trim() === '') return {}

  for (const { start, end } of splitDocuments(text)) {
    const { value } = runToCompletion(parseDocument(text.slice(start, end)))
    const { success, output } = v.safeParse(Preference, value)
    if (success) return 'credentialPluginPolicy' in output ? output : {}
  }

  throw new Error('it has no valid Preference of kubectl.config.k8s.io/v1')
}

/** A policy with a mistake is refused, because it might allow more than its author meant. */
function findPolicyProblem(policy: PluginPolicy): string | null {
  const { credentialPluginPolicy: type = '', credentialPluginAllowlist: allowlist } = policy

  if (['', 'AllowAll', 'DenyAll'].includes(type)) {
    return allowlist ? 'credentialPluginAllowlist requires the credentialPluginPolicy Allowlist' : null
  }
  if (type !== 'Allowlist') return 'credentialPluginPolicy must be AllowAll, DenyAll or Allowlist'
  if (!allowlist?.length) return 'credentialPluginAllowlist is empty; list a command, or use the policy DenyAll'

  const index = allowlist.findIndex((command) => normalize(command) !== command || /.[/\\]$/.test(command))
  if (index === -1) return null
  return `credentialPluginAllowlist[${index}].command must be a name or a normalized path, such as /usr/bin/aws`
}
