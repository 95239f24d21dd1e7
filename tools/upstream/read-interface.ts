// SPDX-License-Identifier: Apache-2.0
/** Reads what users configure, in a directory with MetalLB's sources and in this project: CRDs, chart values and flags. */
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'
import { DAEMONS } from '../../src/commands.ts'
import { asRecord, getNestedField, getNestedList, getNestedString, isRecord } from '../../src/lib/unstructured.ts'
import { CRD_SOURCE_DIRECTORY } from '../generate/read-crds.ts'
import { CHART_DIRECTORY } from '../generate/render-chart.ts'

/** The properties of one setting, such as its `default`. */
export type Properties = Readonly<Record<string, unknown>>
/** Settings by name. The name of a nested setting is that of its parent, followed by a dot and its own. */
export type Settings = ReadonlyMap<string, Properties>
export type UserInterface = Readonly<Record<'crd' | 'value' | 'flag', Settings>>

type Setting = readonly [name: string, properties: Properties]

const CEL = 'x-kubernetes-validations'
const PROGRAMS = ['controller', 'speaker']
/** Matches a definition of Go's package `flag`, and captures its name and its default. */
const GO_FLAG = /\bflag\.[A-Z]\w*\(\s*(?:&?[\w.]+,\s*)?"([^"]+)",\s*("[^"]*"|[^,]*)/g

const readYaml = (path: string): unknown => parse(readFileSync(path, 'utf8'))

/** Reads a directory with MetalLB's sources. Throws if a part is not where MetalLB 0.16 has it. */
export function readMetallbInterface(directory: string): UserInterface {
  const flags = PROGRAMS.flatMap((program) => {
    const files = findFiles(join(directory, program), '*.go').filter((path) => !path.endsWith('_test.go'))
    const found = files.flatMap((path) => listGoFlags(program, readFileSync(path, 'utf8')))
    if (found.length === 0) throw new Error(`${join(directory, program)} defines no flags with Go's package flag`)
    return found
  })

  return {
    crd: readCrds(join(directory, 'config/crd/bases')),
    value: readValues(join(directory, 'charts/metallb')),
    flag: new Map(flags),
  }
}

/** Reads this project. */
export function readOwnInterface(): UserInterface {
  const flags = DAEMONS.filter(({ name }) => PROGRAMS.includes(name)).flatMap((daemon) =>
    Object.entries(daemon.flags).map(([name, { defaultText, defaultValue, env }]): Setting => {
      return [`${daemon.name} --${name}`, { default: defaultText ?? formatDefault(defaultValue), env }]
    }),
  )

  return {
    crd: readCrds(join(import.meta.dirname, '../..', CRD_SOURCE_DIRECTORY)),
    value: readValues(CHART_DIRECTORY),
    flag: new Map(flags),
  }
}

function findFiles(directory: string, pattern: string): string[] {
  const names = globSync(pattern, { cwd: directory })
  if (names.length === 0) throw new Error(`${directory} has no files ${pattern}`)
  return names.toSorted().map((name) => join(directory, name))
}

function formatDefault(value: unknown): string {
  if (Array.isArray(value)) return value.join(',')
  return typeof value === 'string' ? value : (JSON.stringify(value ?? undefined) ?? '')
}

/** Lists the flags in Go source. A default is known only if it is a literal or an environment variable. */
function listGoFlags(program: string, source: string): Setting[] {
  return [...source.matchAll(GO_FLAG)].map(([, name, expression = '']) => {
    const [, text, other] = /^(?:"(.*)"|(\d+|true|false))$/.exec(expression) ?? []
    const [, env] = /^os\.Getenv\("(\w+)"\)$/.exec(expression) ?? []
    return [`${program} --${name}`, { default: text ?? other, env }]
  })
}

function readCrds(directory: string): Settings {
  const settings = findFiles(directory, '*.yaml').flatMap((path) => {
    const spec = getNestedField(readYaml(path), 'spec')

    return getNestedList(spec, 'versions').flatMap((version) => {
      const name = `${getNestedString(spec, 'names', 'kind')}/${getNestedString(version, 'name')}`
      const { served, storage, subresources } = asRecord(version)
      const root = asRecord(getNestedField(version, 'schema', 'openAPIV3Schema'))
      return listFields(name, { ...root, served, storage, subresources, scope: getNestedField(spec, 'scope') })
    })
  })

  return new Map(settings)
}

/** Lists a schema and all schemas in it. The items of a list are named `[]`, and the values of a map `*`. */
function listFields(name: string, schema: unknown): Setting[] {
  const { description: _, properties, items, additionalProperties, [CEL]: validations, ...others } = asRecord(schema)
  const rules = getNestedList(validations).map((validation) => getNestedString(validation, 'rule'))
  const keywords = { ...others, rules: rules.join('; ') || undefined }
  const children = Object.entries({ ...asRecord(properties), '[]': items, '*': additionalProperties })

  return [[name, keywords], ...children.flatMap(([key, child]) => (child ? listFields(`${name}.${key}`, child) : []))]
}

/** Reads the keys of both values.yaml and its schema, because each has some that the other lacks. */
function readValues(chart: string): Settings {
  const schema = readYaml(join(chart, 'values.schema.json'))

  const expand = (node: unknown): unknown[] => {
    const reference = getNestedString(node, '$ref')
    const target = reference ? [getNestedField(schema, ...reference.split('/').slice(1))] : []
    return [node, ...[...target, ...getNestedList(node, 'allOf')].flatMap(expand)]
  }
  const listKeys = (prefix: string, values: unknown, nodes: readonly unknown[]): Setting[] => {
    const sections = nodes.flatMap(expand).map((node) => asRecord(getNestedField(node, 'properties')))
    const keys = new Set([asRecord(values), ...sections].flatMap(Object.keys))

    return [...keys].flatMap((key) => {
      const value = getNestedField(values, key)
      const inner = sections.map((section) => section[key])
      const setting: Setting = [prefix + key, isRecord(value) ? {} : { default: value }]
      return [setting, ...listKeys(`${prefix}${key}.`, value, inner)]
    })
  }

  return new Map(listKeys('', readYaml(join(chart, 'values.yaml')), [schema]))
}
