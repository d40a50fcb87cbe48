// Compares each replica script's output with its transcript. See transcripts/README.md.

import { testTranscripts } from '../../../support/transcripts.ts'
import { SCRIPTS } from './replica-transcript-scripts.ts'

testTranscripts('segment replication', 'test/unit/core/segment/transcripts/replicas', SCRIPTS)
