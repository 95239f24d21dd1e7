// SPDX-License-Identifier: Apache-2.0
/** The types that kubectl gives to YAML scalars: the booleans of YAML 1.1, the numbers of Go, and no timestamps. */
import { type ScalarTag, Schema } from 'yaml'

/** Matches all that kubectl reads as a number, and a few strings such as `0b2`, which `parseNumber` tells apart. */
const NUMBER_PATTERN = /^(?=[-+.\d])[-+]?(?:_*0_*[box][\da-f_]+|[\d_]*(?:\.[\d_]*)?(?:e[-+\d_]+)?)$/i

/** The tags `!!int` and `!!float`. They behave alike, because JSON has only one type of number. */
export const NUMBER_TAGS = ['int', 'float'].map(
  (name): ScalarTag => ({
    tag: `tag:yaml.org,2002:${name}`,
    default: true,
    test: NUMBER_PATTERN,
    resolve: parseNumber,
  }),
)

/** Returns the number that a scalar stands for, or the scalar itself if it is malformed or overflows. */
function parseNumber(text: string): number | string {
  // A leading zero makes a number octal, unless it contains 8 or 9.
  const digits = text.replaceAll(/^[-+]|_/g, '').replace(/^0(?=[0-7]+$)/, '0o')
  const magnitude = Number(digits || NaN)

  const fits = magnitude < (/^0[bx]/i.test(digits) ? 2 ** 64 : Infinity)
  if (!fits) return text
  return text.startsWith('-') ? -magnitude : magnitude
}

const BINARY_TAG: ScalarTag = {
  tag: 'tag:yaml.org,2002:binary',
  resolve: (text) => Buffer.from(text, 'base64').toString(),
}

/** Matches the tags that the library resolves as kubectl does. */
const LIBRARY_TAG_PATTERN = /:(?:map|seq|str|null|bool|merge)$/

/** The schema of kubectl's parser. Of the library's tags for numbers, it keeps only that for `.inf` and `.nan`. */
export const KUBECTL_SCHEMA = new Schema({
  schema: 'yaml-1.1',
  customTags: (tags) => [
    ...tags.filter((tag) => typeof tag === 'object' && (LIBRARY_TAG_PATTERN.test(tag.tag) || tag.test?.test('.inf'))),
    ...NUMBER_TAGS,
    BINARY_TAG,
  ],
  resolveKnownTags: false,
})
