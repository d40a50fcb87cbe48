// Runs the shell commands of docs/kafka/migration.md as they are written there.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import type { Harness, Program } from './harness.ts'
import type { CommandLine } from './install.ts'
import { writeKafkaScripts } from './kafka-scripts.ts'

/** The page's shell blocks, in order. */
const STEPS = [
  'variables',
  'settings',
  'copy',
  'check copy',
  'mark cut-over',
  'copy back',
  'check copy back',
] as const
type Step = (typeof STEPS)[number]

export class Manual {
  private readonly harness: Harness
  private readonly blocks: readonly string[]
  private readonly variables: readonly string[]

  /** `variables` replace the examples in the first block. */
  constructor(harness: Harness, variables: Record<'KAFKA' | 'EASTGUARD' | 'TOPICS', string>) {
    const page = readFileSync('docs/kafka/migration.md', 'utf8')
    this.harness = harness
    this.blocks = Array.from(page.matchAll(/```sh\n([^]*?)\s*```/g), ([, block = '']) => block)
    assert.equal(this.blocks.length, STEPS.length)
    const all = { ...variables, PATH: `${harness.dir}:${process.env['PATH']}` }
    this.variables = Object.entries(all).map(([name, value]) => `${name}=${value}`)
    writeKafkaScripts(harness.dir)
  }

  async run(step: Step): Promise<string> {
    const output = await this.harness.output(step, this.shell(this.block(step)))
    console.log(`${step}: ${output}`)
    return output
  }

  /** The step's last command replaces the shell, so that it gets the signals. */
  start(step: Step): Program {
    console.log(step)
    return this.harness.start(step, this.shell(this.block(step).replace(/.*$/, 'exec $&')))
  }

  private block(step: Step): string {
    return this.blocks[STEPS.indexOf(step)] ?? ''
  }

  private shell(script: string): CommandLine {
    return ['env', ...this.variables, 'sh', '-ec', `${this.block('settings')}\n${script}`]
  }
}
