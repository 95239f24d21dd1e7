// SPDX-License-Identifier: Apache-2.0
/** Behaviour rules and mutants for loading manifests: which objects are used, and what the schema rejects. */
import { defineRules } from './behavior-rule.ts'

export const MANIFEST_RULES = [
  ...defineRules('manifests', 'src/manifests/extract-objects.ts', [
    [
      'wrong-namespace',
      'a metallb.io object in another namespace is reported instead of silently dropped',
      'return { problems: [namespaceProblem] }',
      'return {}',
    ],
    [
      'own-namespace',
      'a metallb.io object without a namespace is placed in the one given by --namespace',
      'parseKubeObject(item, namespace)',
      "parseKubeObject(item, 'metallb-system')",
    ],
  ]),
  ...defineRules('manifests', 'src/manifests/merge-objects.ts', [
    ['object-twice', 'a duplicate object is reported', ', ...duplicates],', '],'],
    ['object-twice-last', 'the later of two duplicate objects is used', 'occurrences.findLast(', 'occurrences.find('],
  ]),
  ...defineRules('schema', 'src/manifests/find-schema-violations.ts', [
    [
      'bfd-interval',
      'receiveInterval of a BFDProfile must be at least 10 ms',
      'if (validate(value)) return []',
      "if (validate(value) || validate.errors?.[0]?.keyword === 'minimum') return []",
    ],
  ]),
]
