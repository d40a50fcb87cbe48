// Command lines in the style of kcat, rpk and Kafka's tools, and the main help page.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FLAGS, MODES, NOUNS } from '../../../src/cli/shell/habit-tables.ts'
import { translateHabits } from '../../../src/cli/shell/habits.ts'
import { buildProgram } from '../../../src/cli/shell/program.ts'
import { Rig } from '../../support/cli/rig.ts'

const program = buildProgram('0', () => assert.fail(), assert.fail)
const translated = (line: string): string => translateHabits(program, line.split(' ')).join(' ')

test('command lines of other tools are translated', () => {
  for (const [typed, meant] of [
    ['topic list', 'list-topics'],
    ['--json --brokers a:1 group describe g', '--json --seeds a:1 describe-group g'],
    ['help topic create', 'help create-topic'],
    [
      'topics --bootstrap-server=a:1 --topic t --create -c x=1',
      'create-topic t --seeds a:1 --config x=1',
    ],
    ['consumer-groups --describe --group g --members', 'describe-group g'],
    [
      'consume --max-messages 1 --topic t --from-beginning',
      'consume t --count 1 --offset earliest',
    ],
    ['-b a:1 -t t -C -c5 -q -J', '--seeds a:1 consume t --count 5 --json'],
    ['-P -t t -K: -l in', 'produce t -K: --file in'],
    ['publish k v --topic t', 'publish t k v'],
    ['perf produce --topic t', 'perf produce t'],
    ['topic delete t -y', 'delete-topic t --yes'],
  ] as const)
    assert.equal(translated(typed), meant)
})

test("eg-cli's own flags, their values and its arguments are left as they are", () => {
  for (const line of [
    'reset-offsets g earliest --topic t',
    'grant u consume --topic t --group g',
    'consume topic -g -b -f --topic -o 5 -p0',
    'publish topic list -- --from-beginning',
    'create-token --label -b',
    '--seeds topic list-topics',
    'create-topic group -r 3',
  ])
    assert.equal(translated(line), line)
})

test('a habit without an exact equivalent is refused with the way to do it', async () => {
  for (const [line, advice] of [
    ['topic', /use one of list-topics, create-topic/],
    ['--bootstrap-server a:1 --list', /use list-topics or list-groups/],
    ['groups --reset-offsets --group g --to-earliest', /applies at once unless you add --dry-run/],
    ['consume t --property print.key=true', /use --format/],
    ['consume t -o stored', /--group resumes/],
    ['consume t latest -o start', /given as both/],
    ['consume t earliest 2 -n 3', /given as both/],
    ['consume t -o -1 -g g', /cannot be combined with --group/],
    ['list-topics -Xsasl.password=hunter2', /option '-X': connect with --seeds/],
  ] as const) {
    const { code, err } = await new Rig().run(line.split(' '))
    assert.equal(code, 2, line)
    assert.match(err, advice)
  }
})

test('the tables of habits name only commands and flags that exist', () => {
  const commands = new Map(program.commands.map((command) => [command.name(), command]))
  const named = [MODES, ...Object.values(NOUNS)].flatMap((table) => Object.values(table))
  for (const name of [...named, ...Object.keys(FLAGS)]) assert.ok(commands.has(name), name)
  for (const [name, habits] of Object.entries(FLAGS)) {
    for (const habit of Object.values(habits)) {
      if (typeof habit === 'string' || habit.length === 0) continue
      assert.ok(
        commands.get(name)?.options.some(({ long }) => long === habit[0]),
        habit[0],
      )
    }
  }
})

test('consume -o takes a word, and waits when it starts at the end', async () => {
  const rig = new Rig()
  await rig.script('create-topic t\npublish t k a\npublish t k b')
  for (const [options, from, stopAtEnd] of [
    ['-o end --timeout-ms 1', 'latest', false],
    ['-o end -e', 'latest', true],
    ['-o beginning', 'earliest', true],
    ['-o s@1700000000000', { timestampMs: 1_700_000_000_000 }, true],
    ['-n 9 -e', 'earliest', true],
  ] as const) {
    assert.equal((await rig.run(`consume t ${options}`.split(' '))).code, 0, options)
    const last = rig.client.consumed.at(-1)
    assert.deepEqual([last?.from, last?.stopAtEnd], [from, stopAtEnd], options)
  }
  assert.equal((await rig.run('consume t -n 1 --raw'.split(' '))).out, 'a\n')
})

test('the help page lists each command once, by subject, before the connection options', async () => {
  const { out } = await new Rig().run(['--help'])
  const names = (text: string): string[] => text.match(/(?<=^ {2})[a-z][\w-]+/gm) ?? []
  const [commands = '', options = ''] = out.split('Connection options:')
  assert.deepEqual(
    names(commands).sort(),
    [...program.commands.map((c) => c.name()), 'help'].sort(),
  )
  assert.deepEqual(names(commands.split('Other commands:')[1] ?? ''), [
    'perf',
    'completion',
    'help',
  ])
  assert.match(options, /^\n {2}--seeds /)
})
