// SPDX-License-Identifier: Apache-2.0
/** Runs `metallb check` rules on in-memory objects instead of files, for table-driven tests of its warnings. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Problem } from '../../../../src/lib/config-problem.ts'
import { getObjectKey, type KubeObject, toObjectRef } from '../../../../src/lib/kube-object.ts'
import { convertCidrToRange, parseCidr } from '../../../../src/net/prefix.ts'
import { NAMESPACE } from '../model/kube-objects.ts'

/**
 * A `check` test case: name, input objects, and the expected problems as `Kind/name field code`, prefixed with `error `
 * for errors.
 */
export type WarningCase = Readonly<{ name: string; objects: readonly KubeObject[]; expected: readonly string[] }>

export type LoadedManifests = Readonly<{
  entries: readonly Readonly<{ key: string; ref: Problem['object']; object: KubeObject | null }>[]
  problems: readonly Problem[]
  ignored: ReadonlyMap<string, number>
  embeddedAnnotations: readonly never[]
  locate(problem: Problem): Problem
  getLine(file: string, line: number): string | undefined
}>

type Options = Readonly<{
  namespace: string
  classes: readonly string[]
  networks: readonly Readonly<{ use: 'Pod' | 'Service'; text: string; range: ReturnType<typeof convertCidrToRange> }>[]
}>
export type ProblemCollector = (files: LoadedManifests, options: Options) => readonly Problem[]

export const DEFAULT_CHECK_OPTIONS: Options = { namespace: NAMESPACE, classes: [], networks: [] }

/** Wraps objects as if they had been loaded from files, without source positions. */
export function toLoadedManifests(objects: readonly KubeObject[]): LoadedManifests {
  const entries = objects.map((object) => ({ key: getObjectKey(object), ref: toObjectRef(object), object }))
  return {
    entries,
    problems: [],
    ignored: new Map(),
    embeddedAnnotations: [],
    locate: (problem) => problem,
    getLine: () => undefined,
  }
}

/** Builds a Pod or Service network as it would be parsed from the command-line flags. */
export function buildClusterNetwork(use: 'Pod' | 'Service', text: string): Options['networks'][number] {
  const cidr = parseCidr(text)
  assert(cidr, text)
  return { use, text, range: convertCidrToRange(cidr) }
}

/**
 * Registers one test per case. Only problems with one of `codes` are compared, so that each table covers only its
 * rules.
 */
export function runWarningCases(
  collect: ProblemCollector,
  codes: readonly string[],
  { cases, options = DEFAULT_CHECK_OPTIONS }: Readonly<{ cases: readonly WarningCase[]; options?: Options }>,
): void {
  for (const { name, objects, expected } of cases) {
    test(name, () => {
      const found = collect(toLoadedManifests(objects), options).filter(({ code }) => codes.includes(code))
      assert.deepEqual(found.map(summarizeProblem).toSorted(), expected.toSorted())
      for (const { message } of found) assert.doesNotMatch(message, /undefined|\[object|\n/)
    })
  }
}

function summarizeProblem({ severity, object, field, code }: Problem): string {
  return `${severity === 'error' ? 'error ' : ''}${object.kind}/${object.name} ${field} ${code}`
}
