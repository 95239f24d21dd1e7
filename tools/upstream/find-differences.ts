// SPDX-License-Identifier: Apache-2.0
/** Finds the differences between MetalLB's settings and ours that can affect a migration or a revert. */
import { isDeepStrictEqual } from 'node:util'
import type { Properties, Settings, UserInterface } from './read-interface.ts'

/** Returns one line for each difference. A line states what MetalLB has, so it changes when MetalLB does. */
export function findDifferences(theirs: UserInterface, ours: UserInterface): string[] {
  return [
    ...compareCrds(theirs.crd, ours.crd).map((line) => `crd ${line}`),
    ...compareValues(theirs.value, ours.value).map((line) => `value ${line}`),
    ...compareSettings(theirs.flag, ours.flag, listStatedKeys).map((line) => `flag ${line}`),
  ]
}

const getParent = (name: string) => name.slice(0, Math.max(name.lastIndexOf('.'), 0))

/** Returns the names that `others` lacks, without those whose parent it lacks too. */
function listMissing(settings: Settings, others: Settings): string[] {
  return [...settings.keys()].filter((name) => !others.has(name) && (!getParent(name) || others.has(getParent(name))))
}

/** Returns the properties to which MetalLB gives a value. */
function listStatedKeys(theirs: Properties): string[] {
  return Object.keys(theirs).filter((key) => theirs[key] !== undefined && theirs[key] !== null)
}

function compareSettings(
  theirs: Settings,
  ours: Settings,
  listKeys: (theirs: Properties, ours: Properties) => string[],
): string[] {
  const changed = [...theirs].flatMap(([name, properties]) => {
    const own = ours.get(name)
    if (!own) return []

    const keys = listKeys(properties, own).filter((key) => !isDeepStrictEqual(properties[key], own[key]))
    return keys.map((key) => `${name} has ${key}=${JSON.stringify(properties[key]) ?? 'none'}`)
  })

  return [...listMissing(theirs, ours).map((name) => `${name} is only in MetalLB`), ...changed]
}

/** Also compares what only we have, because a revert must know which fields it loses. A status is rewritten anyway. */
function compareCrds(theirs: Settings, ours: Settings): string[] {
  const onlyOurs = listMissing(ours, theirs).filter((name) => !/^[^.]+\.status\b/.test(name))

  return [
    ...compareSettings(theirs, ours, (one, other) => Object.keys({ ...one, ...other })),
    ...onlyOurs.map((name) => `${name} is not in MetalLB`),
  ]
}

/** Leaves out the keys of a section that our chart passes on as a whole, or that it ignores with a notice. */
function compareValues(theirs: Settings, ours: Settings): string[] {
  const sections = new Set([...ours.keys()].map(getParent))
  const takesAnyKey = (name: string) =>
    ours.has(name) && !sections.has(name) && ours.get(name)?.['default'] === undefined
  const compared = [...theirs].filter(([name]) => !takesAnyKey(getParent(name)))

  return compareSettings(new Map(compared), ours, listStatedKeys)
}
