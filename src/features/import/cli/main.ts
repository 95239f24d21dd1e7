// SPDX-License-Identifier: Apache-2.0
/** Implements `metallb import`, which translates the configuration of Cilium, kube-vip or k3s ServiceLB into ours. */

import type { CommandContext } from '../../../cli/command-context.ts'
import { createUsageError, EXIT_CODE, formatJsonOutput } from '../../../cli/exit-codes-and-output.ts'
import type { CliFeature } from '../../../cli/feature.ts'
import { DEFAULT_METALLB_NAMESPACE } from '../../../cli/load-manifests.ts'
import { formatStructuredOutput } from '../../../cli/structured-output.ts'
import { DNS_LABEL } from '../../../lib/object-names.ts'
import { quoteUserString } from '../../../model/message-format.ts'
import type { AnnouncementChange } from './compare-announcements.ts'
import { type ImportResult, importObjects } from './import-objects.ts'
import { readCluster, readFiles } from './read-input.ts'
import type { ImportNote } from './translation.ts'

type ImportOptions = Readonly<{
  output: 'yaml' | 'json'
  namespace: string | undefined
  features: readonly CliFeature[]
}>

const TOOL_NAMES = { cilium: 'Cilium', 'kube-vip': 'kube-vip', k3s: 'k3s ServiceLB' }
const GUIDE_NAMES = { cilium: 'cilium', 'kube-vip': 'kube-vip', k3s: 'servicelb' }

/** Runs `metallb import` and returns its exit status. If the input is unusable, it throws and prints nothing. */
export async function runImportCommand(
  context: CommandContext,
  paths: readonly string[],
  { output, namespace = DEFAULT_METALLB_NAMESPACE, features }: ImportOptions,
): Promise<number> {
  if (!DNS_LABEL.test(namespace)) throw createUsageError(`invalid namespace ${quoteUserString(namespace)}`)

  const input =
    paths.length > 0 ? await readFiles(paths, namespace) : await readCluster((await context.connect()).api, namespace)
  const result = importObjects(input, features)

  if (output === 'json') {
    context.io.write(formatJsonOutput(result))
  } else {
    const documents = await Promise.all(result.manifests.map((manifest) => formatStructuredOutput(manifest, 'yaml')))
    context.io.write(documents.join('---\n'))
    for (const line of renderReport(result)) context.io.warn(line)
  }

  const isDisruptive = result.changes.length > 0 || result.unannounced.length > 0 || result.widened.length > 0
  return isDisruptive ? EXIT_CODE.problemsFound : EXIT_CODE.ok
}

function renderReport(result: ImportResult): readonly string[] {
  const { tools, helmValues, notes, changes, unannounced, widened } = result
  const toolNames = tools.map((tool) => TOOL_NAMES[tool]).join(', ') || 'kube-vip, for the control plane only'
  const helmFlags = Object.entries(helmValues).map(([key, value]) => `--set '${key}=${formatHelmValue(value)}'`)
  const listNotes = (wanted: ImportNote['type']) => notes.filter(({ type }) => type === wanted).map(formatNote)

  return [
    `Found: ${toolNames}`,
    ...tools.map((tool) => `Before you apply anything, read docs/guides/migrate-from-${GUIDE_NAMES[tool]}.md`),
    ...renderSection('Helm values to set:', helmFlags),
    ...renderSection('No equivalent:', listNotes('noEquivalent')),
    ...renderSection('To review:', listNotes('review')),
    ...renderSection('Would no longer be announced:', unannounced.map(formatChange)),
    ...renderSection('Would be announced more widely:', widened.map(formatChange)),
    ...renderSection('Addresses that would change:', changes.map(formatAddressChange)),
    '',
    ...renderSummary(result),
  ]
}

function renderSummary({ changes, unannounced, widened, services }: ImportResult): readonly string[] {
  const unannouncedServices = new Set(unannounced.map(({ service }) => service)).size
  const widenedServices = new Set(widened.map(({ service }) => service)).size

  const lines = [`${changes.length} of ${services} LoadBalancer Services would change their address.`]
  if (unannouncedServices > 0) lines.push(`${unannouncedServices} would no longer be announced.`)
  if (widenedServices > 0) lines.push(`${widenedServices} would be announced more widely.`)
  return lines
}

/** Formats a value for `helm --set`, where a list is written as `{a,b}` and any other comma must be escaped. */
function formatHelmValue(value: ImportResult['helmValues'][string]): string {
  if (typeof value === 'object') return `{${value.join()}}`
  return String(value).replaceAll(',', '\\,')
}

function formatNote({ object, field, message }: ImportNote): string {
  const subject = `${object} ${field}`.trim()
  return [subject, message].filter(Boolean).join(': ')
}

function formatAddressChange({ service, from, to, reason }: ImportResult['changes'][number]): string {
  return `${service}: ${from.join()} -> ${to.join() || 'none'}: ${reason}`
}

function formatChange({ service, addresses, reason }: AnnouncementChange): string {
  return `${service}: ${addresses.join()}: ${reason}`
}

function renderSection(title: string, lines: readonly string[]): readonly string[] {
  return lines.length === 0 ? [] : ['', title, ...lines.map((line) => `  ${line}`)]
}
