// SPDX-License-Identifier: Apache-2.0
/** Derives the benchmark's figures from the client's requests. */
import type { Measurement } from '../measurement.ts'
import type { Path, Sample } from './client.ts'

/** What a client may see after the fault `name`. */
export type Expectation = Readonly<{
  name: string
  maxOutageSeconds: Readonly<Record<Path, number>>
  /** The cluster that serves before the fault, and the one that takes over, if any. */
  serving: readonly [before: string, after?: string]
  /** Paths on which either cluster may answer. */
  splitPaths?: readonly Path[]
}>

const MAX_PRINTED_CHANGES = 6

/**
 * Returns two figures for a path. The outage lasts from the fault until the last failed request was sent, and is NaN
 * unless the expected cluster answers in the end. A move is an answer from another cluster than the previous one.
 */
export function buildFigures(expectation: Expectation, path: Path, all: readonly Sample[]): Measurement[] {
  const { name, maxOutageSeconds, serving, splitPaths = [] } = expectation
  const [before, after = before] = serving
  const samples = all.filter((sample) => sample.path === path)
  const failures = samples.filter(({ ok }) => !ok)
  const answers = samples.filter(({ ok }) => ok)
  const isSplit = splitPaths.includes(path)
  const isServed = isSplit ? samples.at(-1)?.ok : samples.at(-1)?.outcome === after
  // The name servers and balancers of the two clusters do not switch at the same instant.
  const mayAlternate = isSplit || (path !== 'anycast' && before !== after)
  return [
    {
      name: `${name}, ${path}: outage`,
      value: isServed ? (failures.at(-1)?.sentMs ?? 0) / 1000 : Number.NaN,
      unit: 's',
      threshold: maxOutageSeconds[path],
      timer: 'BFD, the health checks and the TTL',
      note: `${failures.length} of ${samples.length} requests failed`,
    },
    {
      name: `${name}, ${path}: moves`,
      value: listChanges(answers, before).length,
      unit: '',
      threshold: mayAlternate ? null : serving.length - 1,
      note: listChanges(samples, before)
        .slice(-MAX_PRINTED_CHANGES)
        .map(({ sentMs, outcome }) => `${(sentMs / 1000).toFixed(1)} s: ${outcome}`)
        .join('; '),
    },
  ]
}

function listChanges(samples: readonly Sample[], initial: string): Sample[] {
  return samples.filter(({ outcome }, index) => outcome !== (samples[index - 1]?.outcome ?? initial))
}
