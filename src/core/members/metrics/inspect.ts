/** What tools may read of measurements: the current ones, their history, and its marks. */
export { historyKeptMs, readLoads, readSeries, sampleEveryMs, type Series } from './sample-history.ts'
export { addFlows, type Flow, type Load } from './load.ts'
export type { QueueLevel, ServingCopy } from './load-gauge.ts'
export { type Death, readDeadHosts, readDeaths, readMarks } from './history-annotations.ts'
export { isMeasured, type Reading, Readings } from './readings.ts'
export { percentileMs, type Usage } from './member-usage.ts'
