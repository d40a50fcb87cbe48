// Stand-ins for the scripts in Kafka's `bin` directory, which Maven does not serve.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { java } from './install.ts'

/** The main class of each `kafka-<name>.sh`. */
export const TOOLS = {
  acls: 'org.apache.kafka.tools.AclCommand',
  configs: 'kafka.admin.ConfigCommand',
  'console-consumer': 'org.apache.kafka.tools.consumer.ConsoleConsumer',
  'console-producer': 'org.apache.kafka.tools.ConsoleProducer',
  'consumer-groups': 'org.apache.kafka.tools.consumer.group.ConsumerGroupCommand',
  'get-offsets': 'org.apache.kafka.tools.GetOffsetShell',
  topics: 'org.apache.kafka.tools.TopicCommand',
  'verifiable-consumer': 'org.apache.kafka.tools.VerifiableConsumer',
  'verifiable-producer': 'org.apache.kafka.tools.VerifiableProducer',
} as const

const SCRIPTS = [
  ...Object.entries(TOOLS).map(([name, mainClass]) => [`kafka-${name}.sh`, mainClass] as const),
  ['connect-mirror-maker.sh', 'org.apache.kafka.connect.mirror.MirrorMaker'] as const,
]

export function writeKafkaScripts(dir: string): void {
  for (const [name, mainClass] of SCRIPTS) {
    const command = java(mainClass).map((word) => `'${word}'`)
    writeFileSync(join(dir, name), `#!/bin/sh\nexec ${command.join(' ')} "$@"\n`, { mode: 0o755 })
  }
}
