// Lets the generated pages and the checks use a constant that stays private to its module.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { SECTION_BYTES_MAX } from '../../src/model/segment/state-section.ts'
import { MIB } from '../../src/model/topic/policy.ts'

const FACTORS: Readonly<Record<string, number>> = { MIB, SECTION_BYTES_MAX }

/** Reads a constant that its module does not export. It must be a product or a quotient. */
export function constant(module: string, name: string): number {
  const source = readFileSync(`src/${module}.ts`, 'utf8')
  const [, text] = source.match(`const ${name}(?:: number)? = (.+)`) ?? []
  const value = `* ${text}`.split(/ (?=[*/] )/).reduce((result, step) => {
    const operand = FACTORS[step.slice(2)] ?? Number(step.slice(2).replaceAll('_', ''))
    return step.startsWith('*') ? result * operand : result / operand
  }, 1)
  assert.ok(value > 0, `cannot read ${name} in src/${module}.ts`)
  return value
}
