// SPDX-License-Identifier: Apache-2.0
/** Formats the CLI's tables by display width, so that wide characters and emoji do not shift the columns. */
import stringWidth from 'string-width'
import { createTableFormatter } from '../lib/text-table.ts'

export const { formatTable, formatTableSection } = createTableFormatter(stringWidth)
