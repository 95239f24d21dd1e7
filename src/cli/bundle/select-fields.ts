// SPDX-License-Identifier: Apache-2.0
/** Copies the allowlisted parts of an object, and tells the scrubber about the secrets in the rest. */

import * as v from 'valibot'
import { asRecord, isRecord, toStringMap, tryParseJson } from '../../lib/unstructured.ts'
import { CONTROL_PLANE_COMMAND } from '../../model/node/control-plane.ts'
import { PeerPasswordFields, StringMap } from '../../model/object-schemas.ts'
import { lenientObject, RawObject, RawText, RawValue } from '../../model/schema.ts'
import { CILIUM_SHARING_KEY_ANNOTATIONS } from '../../model/service/compatibility.ts'
import { suggestAnnotation } from '../../model/service/service-annotations.ts'
import {
  ALLOWED_ANNOTATIONS,
  ALLOWED_FIELDS,
  ALLOWED_FLAGS,
  ALLOWED_LABELS,
  ALLOWED_VARIABLES,
  DAEMON_CONTAINERS,
  METADATA_FIELDS,
} from './allowlist.ts'
import { REDACTED, type Scrubber } from './scrubber.ts'

/** Allowed paths as a tree. A node without children allows everything below it. */
type FieldTree = Map<string, FieldTree>

const FIELD_TREES = new Map(
  Object.entries(ALLOWED_FIELDS).map(([kind, paths]) => [kind, buildFieldTree([...METADATA_FIELDS, ...paths])]),
)
/**
 * Matches label and annotation keys with a MetalLB prefix such as `metallb.io/`, even if the prefix is misspelled. A
 * matching key that is not on the allowlist is shown without its value.
 */
const OWN_KEY_PATTERN = /^(?:[a-z]+\.)?met[a-z]{0,3}l-?b[a-z.]{0,16}\//
const SECRET_WORD_PATTERN = /pass|token|secret|key|auth|credential/i

const SelectorTerm = lenientObject({ matchLabels: RawObject, operator: RawText, key: RawText })
/** An environment variable or an HTTP header. */
const NamedValue = lenientObject({ name: RawText, value: RawText, valueFrom: RawValue })
const LastApplied = lenientObject({ spec: PeerPasswordFields, metadata: lenientObject({ annotations: StringMap }) })

/** Reduces objects to what a bundle may contain. The result must still pass through the scrubber. */
export class FieldSelector {
  readonly #scrubber: Scrubber
  readonly #selectorLabels = new Set<string>()

  constructor(scrubber: Scrubber) {
    this.#scrubber = scrubber
  }

  /** Allows the labels that the selectors in the spec of a configuration object use. */
  allowSelectedLabels(value: unknown): void {
    if (typeof value !== 'object' || value === null) return

    const { matchLabels, operator, key } = v.parse(SelectorTerm, value)
    for (const label of Object.keys(matchLabels)) this.#selectorLabels.add(label)
    if (operator !== '') this.#selectorLabels.add(key)

    for (const child of Object.values(value)) this.allowSelectedLabels(child)
  }

  /** Registers the secrets in an object with the scrubber, including earlier ones in its last-applied annotation. */
  registerSecrets(value: unknown): void {
    if (typeof value !== 'object' || value === null) return

    for (const [key, child] of Object.entries(value)) {
      if (key === 'httpHeaders' && Array.isArray(child)) {
        for (const header of child) this.#registerCredential(v.parse(NamedValue, header).value)
      } else if (typeof child !== 'string') {
        this.registerSecrets(child)
      } else if (key === 'password') {
        this.#scrubber.addSecret(child)
      } else if (key === 'sharingKey' || isSharingAnnotation(key)) {
        this.#scrubber.addSharingKey(child)
      } else if (key.endsWith('/last-applied-configuration')) {
        this.#registerLastApplied(tryParseJson(child))
      }
    }
  }

  /** Returns the allowed fields of an object. */
  select(kind: string, object: unknown): Readonly<Record<string, unknown>> {
    return asRecord(this.#copy(object, FIELD_TREES.get(kind) ?? buildFieldTree(METADATA_FIELDS)))
  }

  /** The annotation is arbitrary JSON, so only the known places are read. */
  #registerLastApplied(object: unknown): void {
    const { spec, metadata } = v.parse(LastApplied, object)
    this.#scrubber.addSecret(spec.password)
    for (const [key, value] of Object.entries(metadata.annotations)) {
      if (isSharingAnnotation(key)) this.#scrubber.addSharingKey(value)
    }
  }

  /** Registers a credential such as `Bearer VALUE`, and also `VALUE` alone, because a message may omit the scheme. */
  #registerCredential(value: string): void {
    const withoutScheme = value.slice(value.lastIndexOf(' ') + 1)
    this.#scrubber.addSecret(value)
    this.#scrubber.addSecret(withoutScheme)
  }

  /** Copies the parts of a JSON value that `tree` allows. The same tree applies to each item of a list. */
  #copy(value: unknown, tree: FieldTree): unknown {
    const allowsEverythingBelow = tree.size === 0
    if (allowsEverythingBelow) return value
    if (Array.isArray(value)) return value.map((item) => this.#copy(item, tree))
    if (!isRecord(value)) return undefined

    const present = [...tree].filter(([key]) => Object.hasOwn(value, key))
    const entries = present.map(([key, subtree]) => {
      const copy = this.#copy(value[key], subtree)
      return [key, this.#reduce(key, copy)]
    })
    return Object.fromEntries(entries)
  }

  /** Filters or redacts the value of an allowed field that may hold secrets, and returns any other value as it is. */
  #reduce(key: string, value: unknown): unknown {
    switch (key) {
      case 'password':
        return value === '' ? '' : REDACTED
      case 'annotations':
        return selectEntries(value, (name) => ALLOWED_ANNOTATIONS.has(name))
      case 'labels':
        return selectEntries(value, (name) => ALLOWED_LABELS.has(name) || this.#selectorLabels.has(name))
      case 'command':
      case 'args':
        if (!Array.isArray(value)) return []
        return value.map((arg, index) => this.#selectArgument(String(arg), String(value[index - 1] ?? '')))
      case 'env':
        return Array.isArray(value) ? value.map((variable) => this.#selectVariable(variable)) : []
      default:
        return value
    }
  }

  /**
   * Returns a command-line argument as the bundle may show it. `previous` is the argument before it. Our subcommands
   * and flags are kept with their values. Of any other flag only the name is kept, as in `--token=<redacted>`. If that
   * name suggests a secret, the value is also registered with the scrubber.
   */
  #selectArgument(argument: string, previous: string): string {
    // For `--name=value`, `flag` is `--name`. It is empty if the argument does not look like a flag.
    const [, flag = '', name = '', value] = /^(--?([a-z][a-z0-9-]{0,63}))(?:=(.*))?$/s.exec(argument) ?? []
    const previousName = /^--?([a-z][a-z0-9-]*)$/.exec(previous)?.[1]
    const previousFlag = ALLOWED_FLAGS.get(previousName ?? '')

    const isSubcommand = DAEMON_CONTAINERS.has(argument) || argument === CONTROL_PLANE_COMMAND
    const isValueOfAllowedFlag = previousFlag?.isBoolean === false
    if (ALLOWED_FLAGS.has(name) || isSubcommand || isValueOfAllowedFlag) return argument

    const hasInlineValue = flag !== '' && value !== undefined
    if (hasInlineValue) {
      if (SECRET_WORD_PATTERN.test(name)) this.#registerCredential(value)
      return `${flag}=${REDACTED}`
    }

    const mayBeValueOfUnknownFlag = previousName !== undefined && !previousFlag
    if (mayBeValueOfUnknownFlag) {
      if (SECRET_WORD_PATTERN.test(previous)) this.#registerCredential(argument)
      return REDACTED
    }

    const isLongFlag = argument.startsWith('--') && flag !== ''
    return isLongFlag ? flag : REDACTED
  }

  /**
   * Returns an environment variable as the bundle may show it: only our own variables keep their values. `valueFrom` is
   * safe, because it contains only the names of other objects and fields.
   */
  #selectVariable(variable: unknown): object {
    const { name, value, valueFrom } = v.parse(NamedValue, variable)
    if (value === '') return { name, valueFrom }

    if (ALLOWED_VARIABLES.has(name)) return { name, value }

    // A value that looks like a credential may also appear in logs, so the scrubber must know it.
    if (SECRET_WORD_PATTERN.test(name)) this.#registerCredential(value)
    const urlPassword = /:\/\/[^:/@]*:([^/]+)@/.exec(value)?.[1]
    if (urlPassword !== undefined) this.#scrubber.addSecret(urlPassword)
    return { name, value: REDACTED }
  }
}

/** A misspelled key has no effect, but its value is still the sharing key, and the suggested fix repeats it. */
function isSharingAnnotation(key: string): boolean {
  return (
    key.endsWith('/allow-shared-ip') ||
    CILIUM_SHARING_KEY_ANNOTATIONS.includes(key) ||
    (OWN_KEY_PATTERN.test(key) && suggestAnnotation(key) === 'metallb.io/allow-shared-ip')
  )
}

/**
 * Filters labels or annotations. An allowed entry is kept. Any other key that looks like one of ours is kept without
 * its value, so that a misspelling can be seen. A sharing key keeps its value, which the scrubber replaces later. The
 * remaining entries are dropped.
 */
function selectEntries(map: unknown, isAllowed: (key: string) => boolean): object {
  const entries = Object.entries(toStringMap(map)).flatMap(([key, value]) => {
    if (isAllowed(key)) return [[key, value]]
    if (!OWN_KEY_PATTERN.test(key)) return []

    // The scrubber replaces a sharing key with its pseudonym.
    return [[key, key.endsWith('/allow-shared-ip') ? value : REDACTED]]
  })
  return Object.fromEntries(entries)
}

function buildFieldTree(paths: readonly string[]): FieldTree {
  const root: FieldTree = new Map()
  for (const path of paths) {
    let node = root
    for (const key of path.split('.')) node = node.getOrInsertComputed(key, () => new Map())
  }
  return root
}
