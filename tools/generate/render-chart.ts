// SPDX-License-Identifier: Apache-2.0
/**
 * Renders the Helm chart into the files that are checked in: plain manifests for users without Helm, and snapshots for
 * the example values, which show which configurations a chart change affects. It first generates the chart's defaults
 * and keys in a form that the chart's templates can read.
 *
 * `node tools/generate/render-chart.ts` writes these files, and a test verifies that they are up to date.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parse, parseAllDocuments, stringify } from 'yaml'
import { getErrorMessage } from '../../src/lib/errors.ts'
import { asRecord } from '../../src/lib/unstructured.ts'

const ROOT = join(import.meta.dirname, '../..')
export const CHART_DIRECTORY = join(ROOT, 'deploy/helm/metallb')
const SAMPLES = 'test/packaging/chart'
const DEFAULTS = 'deploy/helm/metallb/files/defaults.yaml'
const KEYS = 'deploy/helm/metallb/files/keys.yaml'
const BANNER = `# SPDX-License-Identifier: Apache-2.0
# Generated from deploy/helm/metallb and values.yaml: do not edit. Change those and run \`make generate\`.
`

/** Restores the chart's default, which deploy/manifests/values.yaml overrides. */
export const WITH_AGENT = ['--set', 'speaker.connectionForwarding=auto']

/** Additional values for deploy/manifests/monitoring, using the names of kube-prometheus. */
const MONITORING = `
serviceMonitor.enabled=true prometheusRule.enabled=true serviceAccount=prometheus-k8s namespace=monitoring`
/** Includes the fleet alerts, because the fleet controller may be installed later and they do not fire without it. */
const FLEET = ['--set', 'fleet.enabled=true']

/** Additional values for the Grafana dashboards, which need no Prometheus operator. */
const DASHBOARDS = 'prometheus.dashboards.enabled=true,prometheus.dashboards.namespace=monitoring'

type Schema = Readonly<{
  $ref?: string
  properties?: Readonly<Record<string, Schema>>
  definitions?: Readonly<Record<string, Schema>>
}>

/** Example values files, each with an optional path to the values inside the file. */
const EXAMPLES: readonly [name: string, file: string, ...path: string[]][] = [
  ['homelab', 'examples/helm/homelab.yaml'],
  ['infrastructure-nodes', 'examples/helm/infrastructure-nodes.yaml'],
  ['prometheus-operator', 'examples/helm/prometheus-operator.yaml'],
  ['argo-cd', 'examples/helm/argo-cd.yaml', 'spec', 'source', 'helm', 'valuesObject'],
  ['flux', 'examples/helm/flux.yaml', 'spec', 'values'],
  ['high-availability', 'examples/high-availability/values.yaml'],
  ['production', 'examples/production/values.yaml'],
]

/** Returns the path of the Helm binary, building it first if necessary. */
export function ensureHelmBinary(): string {
  const stdio = ['ignore', 'pipe', 'inherit'] as const
  return execFileSync(join(ROOT, 'tools/third-party/build-helm'), { encoding: 'utf8', stdio: [...stdio] }).trimEnd()
}

/** Runs Helm and returns its stdout. Throws with its error output on failure. */
export function runHelm(args: readonly string[], input = ''): string {
  return execFileSync(ensureHelmBinary(), args, { input, encoding: 'utf8', stdio: 'pipe', maxBuffer: 1 << 24 })
}

/** Runs `helm template` for the release `metallb` in metallb-system, with the given values as YAML. */
export function renderChart(values: string, ...flags: readonly string[]): string {
  const where = ['--namespace', 'metallb-system']
  const text = runHelm(['template', 'metallb', CHART_DIRECTORY, ...where, '--values', '-', ...flags], values)
  return text.replaceAll('\n\n---\n', '\n---\n') // Helm 4 adds these blank lines and Helm 3 does not.
}

/** Returns the content of all checked-in files generated from the chart, keyed by repository-relative path. */
export function generateChartOutputs(): ReadonlyMap<string, string> {
  const normal = renderSnapshot('')
  const manifestValues = readFileSync(join(ROOT, 'deploy/manifests/values.yaml'), 'utf8')
  return new Map([
    ...generateTemplateInputs(),
    ['deploy/manifests/metallb-native.yaml', BANNER + renderChart(manifestValues)],
    ['deploy/manifests/with-agent/metallb-with-agent.yaml', BANNER + renderChart(manifestValues, ...WITH_AGENT)],
    ['deploy/manifests/monitoring/monitoring.yaml', BANNER + renderMonitoring(manifestValues)],
    ['deploy/manifests/monitoring/dashboards.yaml', BANNER + renderDashboards(manifestValues)],
    ['deploy/manifests/fleet/fleet.yaml', BANNER + renderFleet(manifestValues)],
    [`${SAMPLES}/default.yaml`, normal],
    ...EXAMPLES.map(([name, file, ...path]): [string, string] => [
      `${SAMPLES}/${name}.diff`,
      computeDiff(normal, renderSnapshot(readValues(file, path))),
    ]),
  ])
}

/** Tree of the chart's value keys. Null marks a leaf, below which keys are user-defined. */
type Keys = { readonly [key: string]: Keys } | null

/** Returns the tree of all keys in values.schema.json. */
function readSchemaKeys(): Keys {
  const schema: Schema = JSON.parse(readFileSync(join(CHART_DIRECTORY, 'values.schema.json'), 'utf8'))
  const collectKeys = ({ $ref = '', properties }: Schema): Keys => {
    const named = properties ?? schema.definitions?.[$ref.replace('#/definitions/', '')]?.properties
    return named ? Object.fromEntries(Object.entries(named).map(([key, inner]) => [key, collectKeys(inner)])) : null
  }
  return collectKeys(schema)
}

/** Returns the path and default of each chart value that has one, such as controller.replicas. */
export function listChartDefaults(): [path: string, value: unknown][] {
  const flatten = (path: string, value: unknown, known: Keys): [string, unknown][] => {
    if (known === null) return [[path, value]]
    return Object.entries(asRecord(value)).flatMap(([key, inner]) =>
      flatten(path === '' ? key : `${path}.${key}`, inner, known[key] ?? null),
    )
  }
  return flatten('', parse(readFileSync(join(CHART_DIRECTORY, 'values.yaml'), 'utf8')), readSchemaKeys())
}

/**
 * Generates files with the chart's defaults and keys, because templates can read neither values.yaml nor the schema.
 */
function generateTemplateInputs(): [file: string, text: string][] {
  return [
    [DEFAULTS, BANNER + stringify(Object.fromEntries(listChartDefaults()))],
    [KEYS, BANNER + stringify(readSchemaKeys(), { nullStr: '' })],
  ]
}

/** Renders the Prometheus operator resources, without the Services, which are already in metallb-native.yaml. */
function renderMonitoring(manifestValues: string): string {
  const shown = ['monitoring', 'alerts'].flatMap((name) => ['--show-only', `templates/${name}.yaml`])
  const set = MONITORING.trim()
    .split(' ')
    .flatMap((value) => ['--set', `prometheus.${value}`])
  const documents = renderChart(manifestValues, ...shown, ...set, ...FLEET).split(/^(?=---\n)/m)
  return documents.flatMap((text) => (/^kind: Service$/m.test(text) ? [] : `${text.trimEnd()}\n`)).join('')
}

function renderDashboards(manifestValues: string): string {
  return renderChart(manifestValues, '--show-only', 'templates/dashboards.yaml', '--set', DASHBOARDS)
}

/** Renders only the objects that `fleet.enabled` adds. */
function renderFleet(manifestValues: string): string {
  const renderDocuments = (isEnabled: boolean) =>
    renderChart(manifestValues, '--set', `fleet.enabled=${isEnabled}`).split(/^(?=---\n)/m)
  const withoutFleet = new Set(renderDocuments(false).map((text) => text.trimEnd()))
  const withFleet = renderDocuments(true).map((text) => text.trimEnd())

  return withFleet.flatMap((text) => (withoutFleet.has(text) ? [] : `${text}\n`)).join('')
}

function readValues(file: string, path: readonly string[]): string {
  const documents = parseAllDocuments(readFileSync(join(ROOT, file), 'utf8'))
  const values = documents.map((document) => document.getIn(path)).find((found) => found !== undefined)
  return stringify(values)
}

/**
 * Renders the chart for a snapshot. Documents are sorted, because Helm versions order them differently, and CRDs are
 * truncated, because they duplicate files/crds.
 */
function renderSnapshot(values: string): string {
  const documents = renderChart(values)
    .split(/^---\n/m)
    .slice(1)
  const short = documents.map((text) => text.replace(/(kind: CustomResourceDefinition\n[^]*?)\nspec:[^]*/, '$1'))
  return short
    .map((text) => `---\n${text.trimEnd()}\n`)
    .toSorted()
    .join('')
}

/** Returns a unified diff between two renderings. */
function computeDiff(before: string, now: string): string {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-chart-'))
  const file = join(directory, 'default.yaml')
  writeFileSync(file, before)

  const labels = ['--label', 'default.yaml', '--label', 'with these values']
  const { stdout } = spawnSync('diff', ['--unified=1', ...labels, file, '-'], { input: now, encoding: 'utf8' })

  rmSync(directory, { recursive: true })
  return stdout
}

if (import.meta.main) {
  try {
    // Helm reads these files, so they are written first.
    for (const [file, text] of generateTemplateInputs()) writeFileSync(join(ROOT, file), text)
    for (const [file, text] of generateChartOutputs()) writeFileSync(join(ROOT, file), text)
  } catch (error) {
    process.stderr.write(`chart: ${getErrorMessage(error)}\n`)
    process.exitCode = 1
  }
}
