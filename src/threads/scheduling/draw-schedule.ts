/**
 * Draws a recorded schedule as a Gantt chart in text.
 */
import { checkCount, checkOptionNames } from '../../base/option-checks.ts'
import { ganttOf } from '../../protocols/scheduling/gantt.ts'
import type { Schedule } from '../../protocols/scheduling/schedule-record.ts'

const widthMin = 20
const widthMax = 10_000

/** @throws CardumenError `option-invalid` if the width is not from 20 to 10,000. */
export function drawSchedule(schedule: Schedule, options: { readonly width?: number } = {}): string {
  checkOptionNames('drawSchedule', options, ['width'])
  const { width = 80 } = options
  checkCount('The width of a chart', width, widthMin, widthMax)
  return ganttOf(schedule, { width })
}
