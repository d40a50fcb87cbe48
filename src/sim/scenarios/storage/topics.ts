// The workload's expected state of a topic name across creations and deletions.

import type { TopicId } from '../../../model/ids.ts'

/** `unsure`: a creation or deletion is in flight or has an unknown outcome. */
type State = 'absent' | 'present' | 'unsure'

export class TopicState {
  readonly name: string
  readonly partitions: number
  readonly segmentEntries: number
  /** Acknowledged partition count. */
  width: number
  state: State = 'absent'
  id: TopicId | undefined
  private incarnations = 0
  /** Sends in flight. */
  readonly sending: Set<Promise<void>> = new Set()

  constructor(
    name: string,
    { partitions, segmentEntries }: { partitions: number; segmentEntries: number },
  ) {
    this.name = name
    this.partitions = partitions
    this.segmentEntries = segmentEntries
    this.width = partitions
  }

  /** The RecordChecker's name for this incarnation of the topic. */
  get log(): string {
    return `${this.name}#${this.incarnations}`
  }

  begin(): void {
    this.incarnations++
    this.width = this.partitions
    this.state = 'unsure'
  }
}
