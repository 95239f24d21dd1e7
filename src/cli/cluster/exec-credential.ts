// SPDX-License-Identifier: Apache-2.0
/**
 * Runs a kubeconfig's exec credential plugin (client.authentication.k8s.io). `@kubernetes/client-node` would start it
 * once for each concurrent request, without KUBERNETES_EXEC_INFO, and with its login prompts hidden.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { isatty } from 'node:tty'
import { getErrorCode, getErrorMessage, OperationalError } from '../../lib/errors.ts'
import { readStreamText } from '../../lib/read-stream.ts'
import { getNestedField, getNestedList, getNestedString, tryParseJson } from '../../lib/unstructured.ts'
import type { ResolvedContext } from './kubeconfig.ts'

/** A bearer token, or a client certificate and key in PEM, or both. Missing parts are ''. */
export type ExecCredential = Readonly<{ token: string; cert: string; key: string; expiresAtMs: number }>

const MAX_OUTPUT_BYTES = 2 ** 20

/**
 * Returns a function that resolves with the plugin's credential, and runs the plugin again once that has expired or the
 * plugin has failed. It throws an OperationalError with code `credentialPluginFailed`.
 */
export function createExecCredentialSource(context: ResolvedContext): () => Promise<ExecCredential> {
  let current: Promise<ExecCredential> | undefined
  let expiresAtMs = Number.POSITIVE_INFINITY
  return () => {
    if (current && Date.now() < expiresAtMs) return current
    expiresAtMs = Number.POSITIVE_INFINITY
    current = runPlugin(context)
    current.then(
      (credential) => (expiresAtMs = credential.expiresAtMs),
      () => (current = undefined),
    )
    return current
  }
}

async function runPlugin(context: ResolvedContext): Promise<ExecCredential> {
  const { exec } = context.user
  const command = getNestedString(exec, 'command')
  const fail = (reason: string) =>
    new OperationalError(
      { code: 'credentialPluginFailed' },
      `cannot get credentials for context ${JSON.stringify(context.name)}: the exec credential plugin ${JSON.stringify(command)} ${reason}`,
    )
  const { output, exitCode } = await spawnPlugin(context).catch((error: unknown) => {
    if (getErrorCode(error) !== 'ENOENT') throw fail(`could not be started: ${getErrorMessage(error)}`)
    throw fail(`was not found. ${getNestedString(exec, 'installHint') || 'Install it, or add it to PATH.'}`)
  })
  if (exitCode !== 0) throw fail(exitCode === null ? 'was killed' : `exited with status ${exitCode}`)
  const status = getNestedField(tryParseJson(output), 'status')
  const [token, cert] = [getNestedString(status, 'token'), getNestedString(status, 'clientCertificateData')]
  if (token === '' && cert === '') throw fail('printed no ExecCredential with a token or a client certificate')
  const expiresAtMs = Date.parse(getNestedString(status, 'expirationTimestamp')) || Number.POSITIVE_INFINITY
  return { token, cert, key: getNestedString(status, 'clientKeyData'), expiresAtMs }
}

async function spawnPlugin({
  cluster,
  user: { exec },
}: ResolvedContext): Promise<Readonly<{ output: string; exitCode: number | null }>> {
  const interactive = isatty(0) && getNestedString(exec, 'interactiveMode') !== 'Never'
  const extension = getNestedList(cluster, 'extensions').find(
    (one) => getNestedString(one, 'name') === 'client.authentication.k8s.io/exec',
  )
  const clusterInfo = { ...cluster, config: getNestedField(extension, 'extension') }
  const spec = { interactive, ...(getNestedField(exec, 'provideClusterInfo') === true && { cluster: clusterInfo }) }
  const env: NodeJS.ProcessEnv = { ...process.env }
  for (const one of getNestedList(exec, 'env')) env[getNestedString(one, 'name')] = getNestedString(one, 'value')
  const apiVersion = getNestedString(exec, 'apiVersion')
  env['KUBERNETES_EXEC_INFO'] = JSON.stringify({ apiVersion, kind: 'ExecCredential', spec })
  const child = spawn(getNestedString(exec, 'command'), getNestedList(exec, 'args').map(String), {
    env,
    stdio: [interactive ? 'inherit' : 'ignore', 'pipe', 'inherit'],
  })
  const [output] = await Promise.all([readStreamText(child.stdout, MAX_OUTPUT_BYTES), once(child, 'close')])
  return { output: output ?? '', exitCode: child.exitCode }
}
