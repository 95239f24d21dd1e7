// SPDX-License-Identifier: Apache-2.0
/** Problems with a file, or with an object in it, that do not concern its meaning. docs/errors.md explains each one. */
import type { Diagnostic } from '../lib/diagnostic.ts'
export const MANIFEST_CODES = [
  'duplicateKey',
  'duplicateObject',
  'emptyFile',
  'invalidMetadata',
  'invalidName',
  'noName',
  'notAnObject',
  'notText',
  'notYaml',
  'tooDeep',
  'tooLarge',
  'tooManyAliases',
  'unreadable',
  'unreadableStatus',
  'unrendered',
  'wrongNamespace',
] as const

export type ManifestCode = (typeof MANIFEST_CODES)[number]

/** A Problem without its file; `offset` counts characters from the start of the text in which it was found. */
export type TextFlaw = Diagnostic<ManifestCode> & Readonly<{ severity: 'error' | 'warning'; offset: number }>
