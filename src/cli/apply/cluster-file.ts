// Reads a cluster file: the topics, users and grants that `apply` brings about. The format is
// described in docs/reference/cluster-file.md.

import { parsePattern } from '../../model/access/pattern.ts'
import type { Faults } from './faults.ts'
import type { Owned } from './ownership.ts'
import type { SecretSources } from './secrets.ts'
import { readTopics, type TopicEntry } from './topic-entries.ts'
import { readUsers, type UserEntry } from './user-entries.ts'
import { fieldsOf, isEmpty, readTree, textsOf, type Value } from './yaml-tree.ts'

export interface ClusterFile {
  readonly owned: Owned
  /** Undefined if the file lacks the section, and so says nothing about them. */
  readonly topics: Section<TopicEntry> | undefined
  readonly users: Section<UserEntry> | undefined
}

export interface Section<Entry> {
  readonly line: number
  readonly entries: readonly Entry[]
}

const SECTIONS = ['owns', 'topic_defaults', 'topics', 'users']
const ADVICE: ReadonlyMap<string, string> = new Map([
  ['roles', 'list a role under users, as role:NAME'],
  ['grants', 'list grants below their user'],
  ['quotas', 'give a quota below its user'],
])

/** Throws with every fault of the file. */
export function readClusterFile(text: string, sources: SecretSources, faults: Faults): ClusterFile {
  const root = readTree(text, faults)
  const sections = fieldsOf(root, 'the file', SECTIONS, faults, (key) => ADVICE.get(key))
  const [owns, defaults, topics, users] = SECTIONS.map((name) => sections.get(name))
  const owned = owns && textsOf(owns, 'owns', faults).map(parsePattern)
  if (owned?.some(({ name }) => name.includes('*')))
    faults.add(owns?.line ?? 1, 'owns takes names, and prefixes with one * at the end')
  const section = <Entry>(
    value: Value | undefined,
    entries: Entry[],
  ): Section<Entry> | undefined => {
    // With --prune, a file that was cut off here would delete them all.
    if (value !== undefined && isEmpty(value))
      faults.add(value.line, 'the section is empty; write {} if that is meant')
    return value && { line: value.line, entries }
  }
  const file = {
    owned,
    topics: section(topics, readTopics(topics, defaults, owned, faults)),
    users: section(users, readUsers(users, owned, sources, faults)),
  }
  faults.throwIfAny()
  if ((topics ?? users) === undefined)
    faults.add(root.line, 'the file has neither topics nor users')
  faults.throwIfAny()
  return file
}
