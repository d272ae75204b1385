/** The run store has the jobs and settings of a queue. The engine's key `queues/ID` has its path. */

export const registryPrefix = 'queues/'
export const unfinishedStates = ['waiting', 'ready', 'running'] as const
