/**
 * `cardumen/threads`: processes, threads, and the primitives that synchronise them, on one host.
 *
 * It needs no `join`, no member and no engine: a program imports it, and everything it creates lives in that process.
 * Where several exports do similar things, start with the first of the group. `docs/guides/threads/threads.md` is the guide.
 */
import './check-node.ts'

// Errors: check their `code`.
export { CardumenError, isCardumenError } from './base/cardumen-error.ts'
export type { ErrorCode } from './base/error-codes.ts'

// Threads.
export { Thread } from './threads/running/thread.ts'
export type { ThreadOptions } from './threads/running/thread.ts'
export { currentThread, threads } from './threads/running/current-thread.ts'
export type { ThreadDescription } from './threads/running/current-thread.ts'
export { ThreadLocal } from './threads/running/thread-local.ts'
export { onThreadError } from './threads/running/service-client.ts'
export type { ThreadErrorHandler } from './threads/running/service-client.ts'

// Running many tasks on a few threads.
export { Pool } from './threads/pools/pool.ts'
export type { PoolStatistics } from './threads/pools/pool.ts'
export type { PoolOptions, TaskOptions } from './threads/pools/pool-options.ts'
export type { PoolFunction, PoolFunctions, PoolGenerator } from './threads/pools/pool-functions.ts'
export type { GeneratorCall } from './base/generator-call.ts'
export { reportProgress } from './os/workers/current-job.ts'
export { handOver } from './threads/pools/hand-over.ts'
export type { HandedOver } from './threads/pools/hand-over.ts'
export { dispatcher, pipeline, team } from './threads/pools/organisation.ts'
export type { Organisation, OrganisationOptions, Stage, TeamOptions } from './threads/pools/organisation.ts'

// Processes and programs.
export { Process } from './threads/processes/process.ts'
export type { ProcessOptions } from './threads/processes/process.ts'
export { popen, run } from './threads/processes/run-program.ts'
export type {
  Exit,
  PopenOptions,
  Program,
  ProgramOptions,
  RunOptions,
  RunResult,
} from './threads/processes/run-program.ts'
export { lines } from './threads/processes/stream-lines.ts'
export { currentProcess } from './threads/processes/current-process.ts'
export type { CurrentProcess } from './threads/processes/current-process.ts'

// Synchronisation between threads, and between processes.
export { Lock } from './threads/waiting/lock.ts'
export type { LockOptions } from './threads/waiting/lock.ts'
export { RLock } from './threads/waiting/reentrant-lock.ts'
export { Semaphore } from './threads/waiting/semaphore.ts'
export type { SemaphoreAsyncWaitOptions, SemaphoreOptions, SemaphoreWaitOptions } from './threads/waiting/semaphore.ts'
export { BoundedSemaphore } from './threads/waiting/bounded-semaphore.ts'
export { Event } from './threads/waiting/event.ts'
export type { EventOptions } from './threads/waiting/event.ts'
export { Condition } from './threads/waiting/condition.ts'
export type { ConditionOptions } from './threads/waiting/condition.ts'
export { Barrier } from './threads/waiting/barrier.ts'
export type { BarrierOptions } from './threads/waiting/barrier.ts'
export { RWLock } from './threads/waiting/reader-writer-lock.ts'
export type { RWLockOptions } from './threads/waiting/reader-writer-lock.ts'
export { Once } from './threads/waiting/once.ts'
export type { OnceOptions } from './threads/waiting/once.ts'
export { monitor } from './threads/waiting/monitor.ts'
export type { Inside, Monitor, MonitorOptions, MonitorParts, Pause } from './threads/waiting/monitor.ts'
export type { AsyncWaitOptions, WaitOptions } from './threads/waiting/wait-options.ts'
export { FileLock } from './threads/processes/file-lock.ts'

// Passing data between threads and processes.
export { Channel } from './threads/processes/channel.ts'
export type { ChannelOptions } from './threads/processes/channel.ts'
export { Ring } from './threads/data/ring.ts'
export type { RingOptions } from './threads/data/ring.ts'
export { BoundedQueue } from './threads/data/bounded-queue.ts'
export type { QueueOptions } from './threads/data/bounded-queue.ts'

// Data shared between threads.
export { SharedArray } from './threads/data/shared-array.ts'
export { SharedStruct, struct } from './threads/data/struct.ts'
export type { AtomicFields, StructCursor, StructRow, StructType } from './threads/data/struct.ts'
export type { Field, Schema } from './threads/data/struct-layout.ts'
export { SharedMap } from './threads/data/shared-map.ts'
export type { MapOptions } from './threads/data/shared-map.ts'

// Deadlock detection, prevention and avoidance.
export { findDeadlocks } from './threads/deadlock/find-deadlocks.ts'
export { findDeadlocks as checkWaitGraph } from './protocols/deadlock/graph-deadlocks.ts'
export type { Deadlock, Findings } from './protocols/deadlock/graph-deadlocks.ts'
export type { WaitGraph } from './protocols/deadlock/wait-graph.ts'
export { watchDeadlocks } from './threads/deadlock/watch-deadlocks.ts'
export type { WatchDeadlocksOptions } from './threads/deadlock/watch-deadlocks.ts'
export type { DeadlockLink, FoundDeadlock } from './threads/deadlock/find-deadlocks.ts'
export { reportOnSignal, reportThreads } from './threads/deadlock/report-threads.ts'
export { acquireAll, acquireAllAsync } from './threads/deadlock/acquire-all.ts'
export { OrderedLocks } from './threads/deadlock/ordered-locks.ts'
export { ResourceManager } from './threads/deadlock/safe-resources.ts'
export type { ResourceManagerOptions } from './threads/deadlock/safe-resources.ts'
export type { ResourceReport } from './threads/deadlock/resource-bank.ts'
export type { ResourceClient } from './threads/deadlock/resource-client.ts'
export type { Amounts } from './protocols/deadlock/banker.ts'

// Mutual exclusion with plain reads and writes, for learning.
export type { Phase } from './protocols/shared-memory/register-program.ts'
export type { RegisterLockOptions } from './threads/registers/customer-table.ts'
export type { CustomerOptions, LockCustomer } from './threads/registers/lock-customer.ts'
export { BakeryLock, DekkerLock, PetersonLock, TestAndSetLock, TicketLock } from './threads/registers/register-locks.ts'
export { RegisterFile } from './threads/registers/register-file.ts'
export { SharedRegisters } from './threads/registers/shared-registers.ts'

// Scheduling.
export { CooperativeScheduler } from './threads/scheduling/cooperative-scheduler.ts'
export type { ScheduledWork, WorkOptions } from './threads/scheduling/cooperative-scheduler.ts'
export type { AsyncWork, GeneratorWork, WorkTurn } from './threads/scheduling/scheduled-job.ts'
export type { RuleOptions } from './threads/scheduling/rule-driver.ts'
export { drawSchedule } from './threads/scheduling/draw-schedule.ts'
export { processPriority, setPriority } from './threads/scheduling/nice.ts'
export { UserThreads } from './threads/user-space/user-threads.ts'
export type { UserThreadOptions } from './threads/user-space/user-threads.ts'
export type { ThreadBody, UserThread, Waiting } from './threads/user-space/user-thread.ts'
export { measureBlockingCall, measureCreation, measureSwitching } from './threads/user-space/measure.ts'

// The types that the declarations above mention.
export type { ErrorDetails } from './base/cardumen-error.ts'
export type { VictimRule } from './protocols/deadlock/choose-victim.ts'
export type { Link } from './protocols/deadlock/graph-deadlocks.ts'
export type { Certainty } from './protocols/deadlock/reduce.ts'
export type { Holder, Party, Providers, Resource, ResourceKind, Wait } from './protocols/deadlock/wait-graph.ts'
export type { RuleName } from './protocols/scheduling/messages.ts'
export type { Doing, Schedule, Stretch, TaskRecord } from './protocols/scheduling/schedule-record.ts'
export type { Placement } from './threads/data/claimed-memory.ts'
export type { KeysOf, ValuesOf } from './threads/data/map-cells.ts'
export type { IntegerKind, NumberKind, ValueOf, ViewOf } from './threads/data/number-kinds.ts'
export type { RingRole } from './threads/data/ring.ts'
export type { KeyOf, MapValueOf } from './threads/data/shared-map.ts'
export type { PlacedRow } from './threads/data/struct-accessors.ts'
export type { FieldValue, IntegerField, Layout, PlacedField, Row } from './threads/data/struct-layout.ts'
export type { StructViews } from './threads/data/struct-views.ts'
export type { RowClasses } from './threads/data/struct.ts'
export type { OrderedLock } from './threads/deadlock/ordered-locks.ts'
export type { Serve } from './threads/pools/organisation.ts'
export type { Outcome } from './threads/pools/pool-functions.ts'
export type { StreamChoice } from './threads/processes/run-program.ts'
export type { RegisterFileOptions } from './threads/registers/register-file.ts'
export type { ForThreads, ForTwo, RegisterLock } from './threads/registers/register-locks.ts'
export type { Registers } from './threads/registers/shared-registers.ts'
export type { Work } from './threads/scheduling/scheduled-job.ts'
export type { ProgressOptions } from './threads/sending/function-output.ts'
export type { Shareable } from './threads/sending/shareable.ts'
export type { BlockingCost, CreationCost, SwitchingCost } from './threads/user-space/measure.ts'
export type { UserChannel } from './threads/user-space/user-channel.ts'
export type { UserLock } from './threads/user-space/user-lock.ts'
export type { UserSemaphore } from './threads/user-space/user-semaphore.ts'
export type { Step } from './threads/user-space/user-thread.ts'
export type { BarrierAction, ModuleAction } from './threads/waiting/barrier.ts'
export type { Holdable, Lockable } from './threads/waiting/lock-hold.ts'
export type { AwaitableForms, BlockingForms, Method, Methods, Rest, Result } from './threads/waiting/monitor.ts'
export type { Preference } from './threads/waiting/reader-writer-lock.ts'
export type { CountingSemaphore } from './threads/waiting/semaphore.ts'
export type { NamedOptions, Primitive } from './threads/waiting/site.ts'
