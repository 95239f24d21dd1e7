// SPDX-License-Identifier: Apache-2.0
/**
 * Removes secrets from the text in a support bundle. The values that were seen in objects are replaced wherever they
 * occur. Other secrets are recognized by their context, because old Events and logs outlive the objects, and because a
 * viewer may not read BGPPeers.
 */
import { isRecord, tryParseJson } from '../../lib/unstructured.ts'

export const REDACTED = '<redacted>'

/** Longer strings are cut at a space, so that no part of a secret remains. */
const MAX_STRING_CHARS = 8192
/**
 * A message quotes at most this many characters of a value. The scrubber must therefore also recognize a secret that is
 * cut off at this length.
 */
const QUOTED_CHARS = 60
/** Secrets are indexed by this many characters, so shorter ones are not searched for. */
const PREFIX_CHARS = 4
const MIN_DISTINCTIVE_CHARS = 8
const MAX_DEPTH = 32

const SECRET_NAME = String.raw`(?:passw(?:or)?d|token|secret[-_]?key|(?:api|access|private)[-_]?key|client[-_]?secret|key-data|authorization|cookie)`
const VALUE = String.raw`(?:\\"[^"]*"|"(?:[^"\\]|\\.)*"|'[^']*'(?:\\''[^']*')*|[^\s"']+)`
const SECRET_FIELD_PATTERN = new RegExp(`${SECRET_NAME}$`, 'i')
const SHARING_FIELD_PATTERN = /(?:allow-shared-ip|[/-]sharing-key|^sharingKey)$/
const SHARING_ASSIGNMENT_PATTERN = new RegExp(
  String.raw`((?:allow-shared-ip|[/-]sharing-key)(?:\\?":\s?|=|: ))(${VALUE})`,
  'g',
)
const QUOTED_PATTERN = /"(?:[^"\\]|\\.)*"/g
/** Matches the sharing keys in Events and conditions, both ours and MetalLB's. */
const QUOTED_SHARING_KEYS_PATTERN = new RegExp(
  `(?<=under the key |sharing key )${QUOTED_PATTERN.source}(?:, not ${QUOTED_PATTERN.source})?`,
  'g',
)

const PRIVATE_KEY_PATTERN = /-----BEGIN [A-Z ]{0,30}PRIVATE KEY-----.*?(?:-----END [A-Z ]{0,30}-----|$)/gs

/** The first group of each pattern is kept, and the rest of the match is removed. */
const SECRET_PATTERNS: readonly RegExp[] = [
  /()\beyJ[\w-]{5,}\.[\w-]+\.[\w-]*/g, // A JSON Web Token.
  /\b((?:Bearer|Basic) )[\w+/=.~-]{8,}/g,
  /(:\/\/)[^\s/"]+(?=@)/g, // The user and password in a URL.
  /(\?)[\w.%-]{1,64}=[^\s"']*/g, // The query of a URL.
  /(\/)[0-9a-f]{32}(?![0-9a-f])/g, // The path of the webhook.
  /(\bneighbor \S{1,64} password )\S+/g, // FRR's configuration, which MetalLB logs.
  new RegExp(String.raw`(${SECRET_NAME}\\?["']?(?:=|: ?))${VALUE}`, 'gi'),
]

/** A secret in a text, from the offset `start` up to but not including `end`. */
type SecretMatch = Readonly<{ start: number; end: number; getReplacement(): string }>

/** Collects the secrets of one bundle, and then cleans its contents. */
export class Scrubber {
  /** The known secrets by their first characters, each with its replacement. */
  readonly #secrets = new Map<string, Map<string, string>>()
  /** The lengths of the secrets in each entry of `#secrets`, in descending order. */
  readonly #lengths = new Map<string, readonly number[]>()
  readonly #pseudonyms = new Map<string, string>()
  readonly #issuedPseudonyms = new Set<string>()

  /** Registers a password or another credential, also in the encodings in which programs print it. */
  addSecret(value: string): void {
    if (!isDistinctive(value.trim())) return

    const text = value.trim().toWellFormed()
    for (const form of [text, encodeURIComponent(text), Buffer.from(text).toString('base64')]) {
      this.#register(form, REDACTED)
    }
  }

  /** Registers a sharing key. Every occurrence of one key gets the same pseudonym. */
  addSharingKey(key: string): void {
    const pseudonym = this.#getPseudonym(key)
    if (isDistinctive(key)) this.#register(key, pseudonym)
  }

  /**
   * Stops searching for the secrets that occur in `name`, which the bundle shows anyway. Many sharing keys equal the
   * name or the address of their Service. Replacing that name or address everywhere would garble the bundle, and would
   * also reveal what the key is.
   */
  addPublicName(name: string): void {
    for (let at = 0; at < name.length; at++) {
      // Several secrets may start at one offset. Deleting the longest one uncovers the next.
      for (let found = this.#findSecret(name, at); found; found = this.#findSecret(name, at)) {
        this.#secrets.get(found.secret.slice(0, PREFIX_CHARS))?.delete(found.secret)
      }
    }
  }

  /**
   * Returns a copy of a JSON value with every string scrubbed. A field that holds a sharing key gets a pseudonym. A
   * field whose name suggests a secret is redacted, and so are objects that are nested deeper than `MAX_DEPTH`.
   */
  scrubValue(value: unknown, depth = 0): unknown {
    if (typeof value === 'string') return this.scrubText(value)
    if (depth > MAX_DEPTH) return REDACTED
    if (Array.isArray(value)) return value.map((item) => this.scrubValue(item, depth + 1))
    if (!isRecord(value)) return value

    const entries = Object.entries(value).map(([key, child]) => {
      if (typeof child === 'string' && SHARING_FIELD_PATTERN.test(key)) return [key, this.#getPseudonym(child)]

      const hasContent = child !== '' && child !== null && typeof child !== 'boolean'
      const isSecret = SECRET_FIELD_PATTERN.test(key) && hasContent
      return [key, isSecret ? REDACTED : this.scrubValue(child, depth + 1)]
    })
    return Object.fromEntries(entries)
  }

  /** Cleans a log, whose lines may be JSON or plain text. */
  scrubLog(log: string): string {
    const lines = log.split('\n').map((line) => {
      const record = line.startsWith('{') ? tryParseJson(line) : undefined
      return record === undefined ? this.#scrubLine(line) : JSON.stringify(this.scrubValue(record))
    })

    // A private key in plain text spans several lines.
    return lines.join('\n').replace(PRIVATE_KEY_PATTERN, REDACTED)
  }

  /** Cleans one string. */
  scrubText(text: string): string {
    return this.#scrubLine(text.replace(PRIVATE_KEY_PATTERN, REDACTED))
  }

  /** Replaces the secrets that are registered or recognizable by their context. It does not look for private keys. */
  #scrubLine(text: string): string {
    const truncated = truncateAtSpace(text)

    // For example, `sharing key "a", not "b"` becomes `sharing key "<sharing-key-1>", not "<sharing-key-2>"`.
    const pseudonymized = truncated.replace(QUOTED_SHARING_KEYS_PATTERN, (keys) =>
      keys.replace(QUOTED_PATTERN, (quoted) => this.#quotePseudonym(quoted)),
    )

    // All matches are found before any is replaced. Otherwise, if a registered secret were the word `password`,
    // replacing it would hide the context by which the value in `password=…` is recognized.
    return replaceMatches(pseudonymized, [
      ...this.#findKnownSecrets(pseudonymized),
      ...this.#findSharingAssignments(pseudonymized),
      ...findSecretsByContext(pseudonymized),
    ])
  }

  #quotePseudonym(quoted: string): string {
    return JSON.stringify(this.#getPseudonym(unquote(quoted)))
  }

  /** Finds the sharing keys in text such as `allow-shared-ip=key` or `"metallb.io/allow-shared-ip": "key"`. */
  #findSharingAssignments(text: string): readonly SecretMatch[] {
    return Array.from(text.matchAll(SHARING_ASSIGNMENT_PATTERN), (match) => {
      const [, nameAndSeparator = '', value = ''] = match
      // The match of an unquoted value includes the punctuation that follows it.
      const key = value.replace(/[,;]$/, '')
      const isQuoted = /^\\?["']/.test(key)

      const start = match.index + nameAndSeparator.length
      const getReplacement = () => (isQuoted ? this.#quotePseudonym(key) : this.#getPseudonym(key))
      return { start, end: start + key.length, getReplacement }
    })
  }

  /**
   * Returns the pseudonym of a sharing key, and issues a new one on first use. Pseudonyms are serial numbers, because a
   * hash of a short key could be reversed with a dictionary. An empty key means that the Service does not share, so it
   * stays empty.
   */
  #getPseudonym(key: string): string {
    const isAlreadyPseudonym = this.#issuedPseudonyms.has(key)
    if (key === '' || isAlreadyPseudonym) return key

    const known = this.#pseudonyms.get(key)
    if (known !== undefined) return known

    const pseudonym = `<sharing-key-${this.#issuedPseudonyms.size + 1}>`
    this.#issuedPseudonyms.add(pseudonym)
    this.#pseudonyms.set(key, pseudonym)

    // Messages quote only the beginning of a long key. That shortened form gets the same pseudonym.
    if (key.length > QUOTED_CHARS) this.#pseudonyms.set(`${key.slice(0, QUOTED_CHARS)}…`, pseudonym)
    return pseudonym
  }

  /**
   * Adds a secret to the index that `#findSecret` searches: for each prefix, the secrets and their distinct lengths.
   */
  #register(secret: string, replacement: string): void {
    // A secret may appear in full or shortened, and either form may be escaped as in a JSON string.
    const shortened = secret.slice(0, QUOTED_CHARS)
    const forms = [secret, escapeForJson(secret), shortened, escapeForJson(shortened)]

    for (const form of forms) {
      const prefix = form.slice(0, PREFIX_CHARS)
      const replacementsBySecret = this.#secrets.get(prefix) ?? new Map<string, string>()
      replacementsBySecret.set(form, replacement)
      this.#secrets.set(prefix, replacementsBySecret)

      const lengths = this.#lengths.get(prefix) ?? []
      if (!lengths.includes(form.length)) {
        const descending = [...lengths, form.length].toSorted((a, b) => b - a)
        this.#lengths.set(prefix, descending)
      }
    }
  }

  /**
   * Returns the longest registered secret that starts at the offset `at`, or null if none does. Instead of comparing
   * every secret, it looks up the text once for each length that the secrets with this prefix have, longest first.
   */
  #findSecret(text: string, at: number): Readonly<{ secret: string; replacement: string }> | null {
    const prefix = text.slice(at, at + PREFIX_CHARS)
    const replacementsBySecret = this.#secrets.get(prefix)
    if (!replacementsBySecret) return null

    for (const length of this.#lengths.get(prefix) ?? []) {
      const secret = text.slice(at, at + length)
      const replacement = replacementsBySecret.get(secret)
      if (replacement !== undefined) return { secret, replacement }
    }
    return null
  }

  #findKnownSecrets(text: string): readonly SecretMatch[] {
    if (this.#secrets.size === 0) return []

    const matches: SecretMatch[] = []
    for (let start = 0; start < text.length; start++) {
      const found = this.#findSecret(text, start)
      if (found) matches.push({ start, end: start + found.secret.length, getReplacement: () => found.replacement })
    }
    return matches
  }
}

/** Shortens a text that exceeds `MAX_STRING_CHARS`. It cuts at a space, so that no part of a secret remains. */
function truncateAtSpace(text: string): string {
  if (text.length <= MAX_STRING_CHARS) return text

  const lastSpace = text.lastIndexOf(' ', MAX_STRING_CHARS)
  return `${text.slice(0, lastSpace + 1)}…`
}

/** Returns a text as it appears between the quotes of a JSON string. */
function escapeForJson(text: string): string {
  return JSON.stringify(text).slice(1, -1)
}

function findSecretsByContext(text: string): readonly SecretMatch[] {
  return SECRET_PATTERNS.flatMap((pattern) =>
    Array.from(text.matchAll(pattern), (match) => {
      const [matched, kept = ''] = match
      return { start: match.index + kept.length, end: match.index + matched.length, getReplacement: () => REDACTED }
    }),
  )
}

/** Replaces the matches. Overlapping ones are removed together, and get the replacement of the first and longest. */
function replaceMatches(text: string, matches: readonly SecretMatch[]): string {
  const firstAndLongestFirst = matches.toSorted((a, b) => a.start - b.start || b.end - a.end)

  let result = ''
  let consumedChars = 0
  for (const { start, end, getReplacement } of firstAndLongestFirst) {
    if (start >= consumedChars) result += text.slice(consumedChars, start) + getReplacement()
    consumedChars = Math.max(consumedChars, end)
  }
  return result + text.slice(consumedChars)
}

/**
 * Returns whether a value is unlikely to occur in text by chance. A short word, such as the sharing key `shared`, is
 * replaced only where the context marks it as a secret. If the word were also replaced in a well-known message, a
 * reader could infer the secret from the missing word.
 */
function isDistinctive(value: string): boolean {
  const occursInReplacements = /^<?(?:sharing-?|redacted)(?:-?key)?(?:-\d*)?>?$/.test(value)
  if (occursInReplacements) return false
  if (value.length >= MIN_DISTINCTIVE_CHARS) return true

  const mixesLettersAndOtherChars = /[a-z]/i.test(value) && /[^a-z]/i.test(value)
  return value.length >= PREFIX_CHARS && mixesLettersAndOtherChars
}

function unquote(quoted: string): string {
  const parsed = tryParseJson(quoted)
  return typeof parsed === 'string' ? parsed : quoted.replaceAll(/^\\?["']|\\?["']$/g, '')
}
