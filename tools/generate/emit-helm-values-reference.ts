// SPDX-License-Identifier: Apache-2.0
/** Generates docs/reference/helm-values.md from the defaults and comments in the chart's values.yaml, and the types in its schema. */
import { isMap, isScalar, parseDocument, stringify, type YAMLMap } from 'yaml'

/** The parts of JSON Schema that values.schema.json uses to describe keys and types. */
export type ValuesSchema = Readonly<{
  $ref?: string
  type?: string | readonly string[]
  enum?: readonly unknown[]
  properties?: Readonly<Record<string, ValuesSchema>>
  definitions?: Readonly<Record<string, ValuesSchema>>
}>

type ValueRow = Readonly<{ path: string; type: string; defaultValue: unknown; description: string }>

/**
 * Describes the keys that several components have, so that values.yaml need not repeat the descriptions. If values.yaml
 * has a comment on such a key, the comment is appended.
 */
const COMMON_DESCRIPTIONS: readonly Readonly<{ pattern: RegExp; text: string }>[] = [
  { pattern: /\.image\.repository$/, text: 'Repository of the image.' },
  { pattern: /^(?!fleet).+\.image\.tag$/, text: 'Overrides `image.tag`.' },
  { pattern: /^fleet\..+\.image\.tag$/, text: 'Tag of the image.' },
  { pattern: /\.image\.digest$/, text: 'Pins the image by its digest, as `sha256:…`.' },
  { pattern: /\.image\.pullPolicy$/, text: 'Overrides `image.pullPolicy`.' },
  { pattern: /\.logLevel$/, text: 'Lowest level that is logged.' },
  { pattern: /\.extraArgs$/, text: 'Additional [flags](flags.md), each as one list entry.' },
  {
    pattern: /^(?!prometheus)\w+\.serviceAccount$/,
    text: 'Whether to create the ServiceAccount, and its name and annotations.',
  },
  { pattern: /\.securityContext$/, text: 'Security context of the Pods.' },
  { pattern: /\.resources$/, text: 'Resource requests and limits.' },
  { pattern: /\.nodeSelector$/, text: 'Node selector of the Pods.' },
  { pattern: /\.tolerations$/, text: 'Tolerations of the Pods.' },
  { pattern: /\.affinity$/, text: 'Affinity of the Pods.' },
  { pattern: /\.priorityClassName$/, text: 'PriorityClass of the Pods.' },
  { pattern: /\.runtimeClassName$/, text: 'RuntimeClass of the Pods.' },
  { pattern: /\.podAnnotations$/, text: 'Additional annotations of the Pods.' },
  { pattern: /^\w+\.labels$/, text: 'Additional labels of the Pods.' },
  { pattern: /\.terminationGracePeriodSeconds$/, text: 'Time that a Pod has to shut down.' },
  { pattern: /\.livenessProbe$/, text: 'Settings of the liveness probe.' },
  { pattern: /\.readinessProbe$/, text: 'Settings of the readiness probe.' },
  { pattern: /\.extraContainers$/, text: 'Additional containers in each Pod.' },
  { pattern: /\.(?:strategy|updateStrategy)$/, text: 'How the Pods are replaced during an upgrade.' },
  { pattern: /^prometheus\.\w+\.additionalLabels$/, text: 'Additional labels of the object.' },
  { pattern: /^prometheus\.\w+\.annotations$/, text: 'Annotations of the object.' },
  { pattern: /Monitor\.interval$/, text: "Scrape interval. Default: Prometheus's own." },
  { pattern: /Monitor\.metricRelabelings$/, text: 'Relabeling rules for the scraped samples.' },
  { pattern: /Monitor\.relabelings$/, text: 'Relabeling rules for the targets.' },
  {
    pattern: /^prometheus\.prometheusRule\.(?!enabled|additionalLabels|annotations|runbookUrl|extraAlerts)\w+$/,
    text: 'Settings of the [alert](../troubleshooting.md#alerts) of this name.',
  },
]

const INTRODUCTION = `<!-- Generated from the chart's values.yaml and values.schema.json by tools/generate/generate.ts: do not edit. -->
# Helm values

This page lists the values of the Helm chart with their types and defaults. Set them with \`--set\` or in a values file, as
the [installation guide](../guides/install.md) shows. [Daemon flags](flags.md) lists the flags that they control.

The values have the same names as in MetalLB's chart. The chart also accepts MetalLB's obsolete keys, and unknown keys
except under \`fleet\`. After an installation or upgrade, Helm prints which of your keys have no effect, and why.
`

/** Returns the page. Throws if a value has neither a comment nor a common description. */
export function emitHelmValuesReference(valuesYaml: string, schema: ValuesSchema): string {
  const document = parseDocument(valuesYaml)
  const resolveReference = (node: ValuesSchema = {}) => {
    const definitionName = node.$ref?.replace('#/definitions/', '') ?? ''
    return schema.definitions?.[definitionName] ?? node
  }

  const collectRows = (map: YAMLMap, parent: ValuesSchema, prefix: string, sectionComment: string): ValueRow[] =>
    map.items.flatMap(({ key, value }, index) => {
      if (!isScalar(key)) return []

      const path = prefix + String(key.value)
      const keySchema = resolveReference(parent.properties?.[String(key.value)])

      // The parser attaches the comment above a map's first key to the map. A section's comment describes its first key.
      const comments = index === 0 ? [sectionComment, map.commentBefore, key.commentBefore] : [key.commentBefore]
      // Text above a blank line, such as the file's header, does not describe the key.
      const comment = comments.map((text) => text?.split('\n\n').at(-1)).join(' ')
      const common = COMMON_DESCRIPTIONS.find(({ pattern }) => pattern.test(path))?.text ?? ''

      const isBlockMap = isMap(value) && !value.flow
      const isSection = isBlockMap && keySchema.properties !== undefined && common === ''
      if (isSection) return collectRows(value, keySchema, `${path}.`, comment)

      const description = `${common} ${linkPages(comment)}`.replaceAll(/\s+/g, ' ').trim()
      if (description === '') throw new Error(`values.yaml: ${path} has no description; add a comment above it`)

      const defaultValue: unknown = JSON.parse(JSON.stringify(value))
      return [{ path, type: formatType(keySchema), defaultValue, description }]
    })

  const rows = isMap(document.contents) ? collectRows(document.contents, schema, '', '') : []
  const alphaRows = selectAlphaRows(rows)
  const otherRows = rows.filter((row) => !alphaRows.includes(row))

  const sections = Map.groupBy(otherRows, ({ path }) => getSectionTitle(path))
  if (alphaRows.length > 0) sections.set('Alpha features', alphaRows)

  const tables = [...sections].map(
    ([title, inSection]) =>
      `## ${title}\n\n| value | type | default | description |\n|---|---|---|---|\n${inSection.map(formatRow).join('')}`,
  )
  return [INTRODUCTION, ...tables].join('\n')
}

/** Returns the values whose description has the sentence "Alpha.". If that is `X.enabled`, all of `X` is alpha. */
function selectAlphaRows(rows: readonly ValueRow[]): ValueRow[] {
  const marked = rows.filter(({ description }) => description.includes('Alpha.'))
  const features = marked.map(({ path }) => path.replace(/\.enabled$/, ''))
  return rows.filter(({ path }) => features.some((feature) => `${path}.`.startsWith(`${feature}.`)))
}

const SECTION_TITLES: Readonly<Record<string, string>> = {
  controller: 'Controller',
  speaker: 'Speaker',
  nftablesAgent: 'The nftables agent',
  prometheus: 'Monitoring',
  fleet: 'Multiple clusters',
}

function getSectionTitle(path: string): string {
  return SECTION_TITLES[path.replace(/\..*/, '')] ?? 'General'
}

/** Turns a reference such as (docs/reference/network-traffic.md) into a link, and escapes what Markdown would take for an HTML tag. */
function linkPages(comment: string): string {
  return comment
    .replaceAll(/\(docs\/([\w/-]+\.md(?:#[\w-]+)?)\)/g, '([details](../$1))')
    .replaceAll(/<\w+>[\w-]*/g, '`$&`')
}

function formatType({ type = [], enum: choices }: ValuesSchema): string {
  if (choices === undefined) return [type].flat()[0] ?? ''
  return choices.flatMap((choice) => (typeof choice === 'string' && choice !== '' ? `\`${choice}\`` : [])).join(', ')
}

function formatRow({ path, type, defaultValue, description }: ValueRow): string {
  const options = { collectionStyle: 'flow', flowCollectionPadding: false, lineWidth: 0, version: '1.1' } as const
  const cells = [`\`${path}\``, type, `\`${stringify(defaultValue, options).trim()}\``, description]
  return `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |\n`
}
