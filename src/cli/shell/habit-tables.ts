// eg-cli's equivalents of the commands and flags of kcat, rpk and Kafka's tools. Keys list
// spellings, separated by spaces. A flag of eg-cli's own always wins over an entry here.

/** Words that replace the flag, or advice if the equivalent is not exact. */
export type Habit = readonly string[] | string
type Habits = Readonly<Record<string, Habit>>

export const SEED_FLAGS: readonly string[] = [
  '--bootstrap-server',
  '--broker-list',
  '--brokers',
  '-b',
]

/** `topic list` as in rpk, or `topics --list` as in Kafka's tools. */
export const NOUNS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'topic topics': {
    'list ls': 'list-topics',
    create: 'create-topic',
    describe: 'describe-topic',
    'alter alter-config add-partitions': 'alter-topic',
    delete: 'delete-topic',
    consume: 'consume',
    produce: 'produce',
    'trim trim-prefix': 'delete-records',
  },
  'group groups consumer-groups': {
    'list ls': 'list-groups',
    describe: 'describe-group',
    'reset-offsets seek': 'reset-offsets',
    delete: 'delete-group',
  },
  cluster: { 'describe info metadata status': 'describe-cluster', health: 'health' },
  'broker brokers': {
    'list ls': 'describe-cluster',
    drain: 'drain-broker',
    remove: 'remove-broker',
  },
  'user users': { 'list ls': 'list-users', create: 'create-user', delete: 'delete-user' },
  'acl acls': { 'list ls': 'list-grants', 'create add': 'grant', 'delete remove': 'revoke' },
}

/** kcat chooses its mode by a flag. */
export const MODES: Readonly<Record<string, string>> = {
  '-C': 'consume',
  '-P': 'produce',
  '-L': 'list-topics',
}

export const COMMON_FLAGS: Habits = {
  [SEED_FLAGS.join(' ')]: ['--seeds'],
  '-J': ['--json'],
  '--format --output -o': 'use --json for output that programs read',
  '-X -F --command-config --consumer.config --producer.config --consumer-property --producer-property':
    'connect with --seeds, --user and the --tls flags, or with --profile',
  '--zookeeper --bootstrap-controller': 'use --seeds with the address of any broker',
  '--list': 'use list-topics or list-groups',
  '--describe': 'use describe-topic or describe-group',
  '--create': 'use create-topic',
  '--alter': 'use alter-topic',
  '--delete': 'use delete-topic or delete-group',
  '--reset-offsets': 'use reset-offsets',
  '-G': 'use consume <topic> --group <group>',
}

export const FLAGS: Readonly<Record<string, Habits>> = {
  consume: {
    '--from-beginning': ['--offset', 'earliest'],
    '--max-messages --num -c': ['--count'],
    '-G': ['--group'],
    '-q -u': [],
    '--partitions': 'use --partition, which takes one partition',
    '--property --formatter --formatter-property -K -D': "use --format, as in -f '%k:%s\\n'",
    '--include --whitelist --regex -r': 'consume reads one topic, given by its name',
  },
  produce: {
    '-l': ['--file'],
    '-z --compression --compression-codec': ['--codec'],
    '--request-required-acks': 'use --acks 0, 1 or all',
    '--property --reader-property -f --format': 'use -K <separator> for keys, or --jsonl or --csv',
    '-k --key': 'use -K <separator> or --key-field, or publish <topic> <key> <message>',
    '-Z': 'use --tombstone',
  },
  'create-topic': { '-c --topic-config': ['--config'] },
  'alter-topic': {
    '-s --set': ['--config'],
    '--add-config': 'use --config name=value, once for each setting',
    '-d --delete --delete-config': 'set the value that you want with --config name=value',
    '-n --num': 'use --partitions with the new total',
  },
  'list-topics': {
    '-i': ['--internal'],
    '--exclude-internal': [],
    '-t --topic': 'use describe-topic <topic>',
  },
  'describe-topic': {
    '--under-replicated-partitions --unavailable-partitions': 'use describe-cluster or list-topics',
  },
  'delete-records': {
    '-o --offset --offset-json-file': 'write delete-records <topic> <offset> [--partition P]',
  },
  'list-groups': { '--state': [] },
  'describe-group': { '--members --offsets --state': [], '--all-groups': 'use list-groups' },
  // Kafka's tool only previews without --execute, so its command lines must not run as they are.
  'reset-offsets': {
    '--to --to-earliest --to-latest --to-current --to-offset --to-datetime --by-duration --execute':
      'write reset-offsets <group> <earliest, latest, current, an offset or @time>, which applies at once unless you add --dry-run',
    '--shift-by': 'give the new offset; describe-group shows the committed ones',
    '--all-topics': [],
    '-t --topics': ['--topic'],
  },
}
