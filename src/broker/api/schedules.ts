// The queries of BrokerApi about scheduled records. Scheduling and cancelling are produce requests
// to the topic's schedule log (model/schedule/), which `topics.route` creates on first use.

import type {
  CancelOutcomes,
  CancelOutcomesRequest,
  DescribedSchedules,
  DescribeSchedulesRequest,
  ListSchedulesRequest,
  SchedulesPage,
} from '../../model/schedule/messages.ts'
import type { RequestContext } from './request-context.ts'

/** Each request names the target. An answer includes all that was acknowledged before the call. */
export interface SchedulesApi {
  describe(context: RequestContext, request: DescribeSchedulesRequest): Promise<DescribedSchedules>
  /** The waiting records, in the order in which they were scheduled. */
  list(context: RequestContext, request: ListSchedulesRequest): Promise<SchedulesPage>
  findCancelOutcomes(
    context: RequestContext,
    request: CancelOutcomesRequest,
  ): Promise<CancelOutcomes>
}
