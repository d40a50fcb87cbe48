import { halfFailureTest } from './soak-test.ts'

halfFailureTest(
  'partial-cut-of-five',
  'the margin of five brokers counts a cut between two of their three zones',
)
