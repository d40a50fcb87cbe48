import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pinoLog } from '../../../src/io/log/pino-log.ts'
import type { Log } from '../../../src/ports/log.ts'
import { simLog } from '../../../src/sim/ports/log.ts'

interface Line {
  readonly level: string
  readonly message: string
  readonly fields: Record<string, unknown>
}

function captured(options: Omit<Parameters<typeof pinoLog>[0], 'write'>) {
  const written: string[] = []
  return { log: pinoLog({ ...options, write: (line) => written.push(line) }), written }
}

function logSuite(name: string, make: () => { log: Log; lines: () => Line[] }): void {
  test(`${name} log: a line has a level, a message and fields, including inherited ones`, () => {
    const { log, lines } = make()
    log.debug('one')
    const child = log.child({ topic: 't' })
    child.warn('two', { offset: 5 })
    child.child({ range: 1 }).error('three', { topic: 'u' })
    log.info('four', {})
    assert.deepEqual(lines(), [
      { level: 'debug', message: 'one', fields: {} },
      { level: 'warn', message: 'two', fields: { topic: 't', offset: 5 } },
      { level: 'error', message: 'three', fields: { topic: 'u', range: 1 } },
      { level: 'info', message: 'four', fields: {} },
    ])
  })
}

logSuite('pino', () => {
  const { log, written } = captured({ level: 'debug', text: false })
  return {
    log,
    lines: () =>
      written.map((line) => {
        const { level, msg, time, ...fields } = JSON.parse(line) as Record<string, unknown>
        assert.match(String(time), /^\d{4}-\d\d-\d\dT/)
        return { level: String(level), message: String(msg), fields }
      }),
  }
})

logSuite('simulated', () => {
  const log = simLog()
  return { log, lines: () => log.lines.map((line) => ({ ...line, fields: { ...line.fields } })) }
})

test('pino log: lines below the log level are dropped, and an error keeps its stack', () => {
  const { log, written } = captured({ level: 'warn', text: false })
  log.info('quiet')
  log.error('loud', { err: new Error('why') })
  assert.equal(written.length, 1)
  const { err } = JSON.parse(written[0] as string) as { err: { message: string; stack: string } }
  assert.equal(err.message, 'why')
  assert.match(err.stack, /log\.test/)
})

test('pino log: a text line has the time, level, message and fields', () => {
  const { log, written } = captured({ level: 'info', text: true })
  log.child({ port: 2921 }).info('listening', { host: 'x' })
  assert.match(
    written.join(''),
    /^\d\d:\d\d:\d\d\.\d{3} INFO {2}listening {2}port=2921 {2}host=x\n$/,
  )
})

const UNSAFE = '\x1b\x7f\x85\x9b\u061c\u200e\u200f\u2028\u2029\u202a\u202e\u2066\u2069'

for (const text of [false, true]) {
  test(`pino log: no control character reaches a ${text ? 'text' : 'JSON'} line`, () => {
    const { log, written } = captured({ level: 'info', text })
    const fields = { [UNSAFE]: [`\\${UNSAFE}é😀`] }
    log.child({ topic: UNSAFE }).info(UNSAFE, { ...fields, err: new Error(UNSAFE) })
    const [line = ''] = written
    assert.deepEqual(
      UNSAFE.split('').filter((character) => line.includes(character)),
      [],
    )
    assert.ok(line.endsWith('\n') && line.includes('é😀'))
    if (text) return
    const parsed = JSON.parse(line) as Record<string, unknown>
    assert.deepEqual(
      [parsed['msg'], parsed['topic'], parsed[UNSAFE]],
      [UNSAFE, UNSAFE, fields[UNSAFE]],
    )
  })
}

test('pino log: text cannot pose as another field or line', () => {
  const { log, written } = captured({ level: 'info', text: true })
  log.info('denied', { group: 'g  user=admin', err: new Error('x\n12:00:00.000 INFO  forged') })
  const [first, ...others] = written.join('').trimEnd().split('\n')
  assert.match(first ?? '', /group="g {2}user=admin"$/)
  assert.ok(others.every((line) => line.startsWith('  ')))
})

test("pino log: a broker's level can change, also for earlier children", () => {
  const written: string[] = []
  const write = (line: string) => written.push(JSON.parse(line).msg)
  const log = pinoLog({ level: 'warn', text: false, write, isBrokerLog: true })
  const child = log.child({ port: 1 })
  child.debug('hidden')
  log.control?.setLevel('debug')
  child.debug('shown')
  log.control?.setLevel('error')
  child.warn('hidden')
  assert.deepEqual(written, ['shown'])
})

test('pino log: brokers are named, and JSON keeps their ids', () => {
  const [node, topicId] = ['a'.repeat(32), 'b'.repeat(32)]
  const lineOf = (text: boolean): string => {
    const { log, written } = captured({ level: 'info', text, isBrokerLog: true })
    log.control?.nameBrokers((id) => (id === node ? '2 (east)' : undefined))
    const fields = { topicId, replicas: [node], why: `broker ${node} is down`, file: `/${node}` }
    log.child({ nodeId: node }).info(`broker ${node} leads ${topicId}`, fields)
    return written.at(-1) ?? ''
  }
  const { time: _, ...json } = JSON.parse(lineOf(false))
  assert.deepEqual(json, {
    level: 'info',
    msg: `broker 2 (east) leads ${topicId}`,
    nodeId: node,
    nodeName: '2 (east)',
    topicId,
    replicas: [node],
    replicaNames: ['2 (east)'],
    why: 'broker 2 (east) is down',
    file: `/${node}`,
  })
  assert.match(lineOf(true), /nodeId=2 \(east\) {2}topicId=b+ {2}replicas=\["2 \(east\)"\] {2}why/)
})
