/**
 * The public entry point of Cardumen: `join` a system, and define services for it.
 *
 * Everything else is reached from the `System` that `join` returns. Anything not exported here is private.
 */
import './check-node.ts'

export { type DaemonInfo, up, type UpOptions } from './system/node/daemons/up.ts'
export { down, type DownOptions, type StoppedDaemon } from './system/node/daemons/down.ts'
export { lend } from './system/node/lending/lend.ts'
export type { LendOptions } from './system/node/lending/lender.ts'
export type { Lending } from './core/members/lend-while-idle.ts'
export type { SqlDatabase, TransactionOf } from './platform/sql-libraries.ts'
export type { Password } from './engines/shared-password.ts'
export type { SystemLocation } from './core/node/local/state-folder.ts'
export { type CloseExportOptions, type ExportedFolder, exportFolder } from './files/node/export/export-folder.ts'
export {
  attachConnection,
  type OfferedNetwork,
  offerNetwork,
  type OfferNetworkOptions,
  openNetwork,
  type RemoteNetwork,
} from './compute/node/network/networks.ts'
export type { NetworkRules } from './compute/node/network/destinations.ts'
export type { RemoteSocket, RemoteSocketOptions } from './compute/node/network/remote-socket.ts'
export type { Logger } from './core/node/local/logger.ts'
export { jobSystem, join, userSystem } from './system/node/join.ts'
export type { JoinOptions } from './system/node/joining/join-options.ts'
export type { UserSystem } from './compute/user-processes/interface.ts'
export { type AuditReader, type RevokeOptions, System } from './system/system.ts'
export type { Cancel, Clock } from './platform/clock.ts'
export type { Random } from './base/random.ts'
export { jobSignal } from './os/workers/current-job.ts'
export type { Redact, RedactContext } from './base/redaction.ts'
export type { ExecutionState, Middleware, WrappedStep } from './work/replay/middleware.ts'
export { step } from './work/node/imported-step.ts'
export { exitOnSignal } from './core/node/local/exit-on-signal.ts'
export { checked, type CheckedArguments } from './work/replay/values/checked.ts'
export { declaresCleanups, declaresSteps, pinned } from './work/replay/function-flags.ts'
export { NonRetryableError, RetryAfterError } from './work/replay/values/retry-errors.ts'
export { emit, reportProgress } from './work/node/emit-and-log.ts'
export type {
  EventsOptions,
  LogLine,
  LogsOptions,
  RunEvent,
  RunStatus,
  WatchRunOptions,
} from './work/run-types.ts'
export type { LogLevel } from './platform/run-output.ts'
export type {
  ChildOptions,
  CleanupOptions,
  CurrentRun,
  Received,
  ReceivedOf,
  ReceiveOptions,
  Step,
  StepContext,
  StepMapOptions,
  StepOptions,
  TransactionStepOptions,
  TransactionUndoOption,
  UndoOption,
  TokenOptions,
} from './work/replay/step.ts'
export {
  defineWork,
  type ServedWork,
  type ServeWorkOptions,
  type FailedRun,
  type WorkRun,
  type Work,
  type WorkClient,
  type WorkDefinition,
  type AbortedStep,
  type WorkedOff,
  type WorkOffOptions,
  type WorkFunction,
  type WorkOptions,
} from './work/functions/interface.ts'
export type { FailureHandlerName, FunctionDefaults, WorkDefaults } from './work/functions/defaults.ts'
export type { ArgumentField, ArgumentPath, ArgumentPatterns, FromArguments } from './work/model/argument-paths.ts'
export type { RunDefaults, StepDefaults } from './work/model/run-defaults.ts'
export type { GeneratorCall } from './base/generator-call.ts'
export type {
  ChangeContext,
  ObjectCallOptions,
  ObjectClient,
  ObjectHandlers,
  ObjectServeOptions,
  ObjectTransaction,
  ReadContext,
  ServedObjects,
  TransactionClient,
  TransactionOptions,
} from './work/objects/object-types.ts'
export { defineService } from './kernel/service.ts'
export { Capability, type Restriction } from './kernel/capabilities/capability.ts'
export { rights, type RightName, type Rights } from './kernel/capabilities/rights.ts'
export { Standard, type StandardClient } from './kernel/standard/standard-service.ts'
export type { ObjectHooks, Parameter, ParameterValue } from './kernel/standard/standard-objects.ts'
export type { AuditAct, AuditRecord } from './kernel/standard/audit.ts'
export type { CapabilitySet } from './core/naming/environment.ts'
export type { Directory } from './core/naming/directory/client.ts'
export type {
  Capabilities,
  DirectoryChange,
  DirectoryEvent,
  Found,
  GivenMasks,
  ListOptions,
  LookupOptions,
  Masks,
  Row,
  RowChange,
  WatchOptions,
} from './core/naming/directory/change-types.ts'
export type {
  AcquireOptions,
  AcquireUnitsOptions,
  Hold,
  SystemLock,
  SystemSemaphore,
} from './coordination/locks/interface.ts'
export type {
  SignallingSemaphore,
  SystemEvent,
  SystemSemaphoreOptions,
} from './coordination/signalling/interface.ts'
export type {
  EndedJob,
  FailedJob,
  Queue,
  QueueCleanOptions,
  QueueGroupLimits,
  QueueCounts,
  QueueDescribeOptions,
  QueueDescription,
  QueueEmptyOptions,
  QueueOptions,
  StoredLimits,
  QueuePauseOptions,
} from './work/run-types.ts'
export { CardumenError, isCardumenError } from './base/cardumen-error.ts'
export { errorCodes } from './base/error-codes.ts'
export type { Executed } from './base/cardumen-error.ts'
export type { ErrorCode } from './base/error-codes.ts'
export type {
  CallContext,
  CallOptions,
  Client,
  Handlers,
  ObjectOptions,
  ObjectService,
  OperationDefinition,
  Operations,
  Priority,
  Semantics,
  Service,
  ServiceCallOptions,
} from './kernel/service.ts'
export {
  type Config,
  type CopyDescription,
  type CopyOutput,
  defineConfig,
  type MemberSettings,
  type KeepOptions,
  type ServiceDescription,
  type ServiceLogLine,
  type ServiceLogsOptions,
  type ServiceWaitOptions,
  type ServiceRequestOptions,
  type Services,
  type ServiceSettings,
  type ServiceState,
} from './compute/keeper/interface.ts'
export type {
  Group,
  GroupDelivery,
  GroupJoinOptions,
  GroupMember,
  GroupSender,
  GroupView,
  GroupWaitOptions,
  JoinedGroup,
  SendToOneOptions,
} from './coordination/groups/interface.ts'
export type {
  FailedTuple,
  MatchingTuple,
  TakenTuple,
  TupleField,
  TuplePattern,
  TupleSpace,
  TupleSpaceDescription,
  TupleTakeOptions,
  TupleWaitOptions,
} from './coordination/tuples/interface.ts'
export type { Leader, LeadOptions, Term } from './coordination/leaders/interface.ts'
export {
  defineTopic,
  type FailedMessage,
  type PublishOptions,
  type ReadTopicOptions,
  type SubscribedMessages,
  type SubscribeOptions,
  type Subscription,
  type SubscriptionDescription,
  type Topic,
  type TopicMessage,
  type TopicOptions,
} from './coordination/topics/interface.ts'
export {
  type CopyFileOptions,
  type CreateFileOptions,
  type FileAttributes,
  type FileLineage,
  type ExpectedVersion,
  type FileChange,
  type BlobLike,
  type FileData,
  type FileEdit,
  type FileEntry,
  FileService,
  type FileSource,
  type FileStat,
  type Files,
  type FileTarget,
  type FolderStat,
  type LinkOptions,
  type ListFilesOptions,
  type PutOptions,
  type ReadFileOptions,
  type Stat,
} from './files/storage/interface.ts'
export type {
  FileHandle,
  FileRange,
  FileTransaction,
  FileTransactionOptions,
  OpenFileOptions,
} from './files/storage/access/interface.ts'
export type {
  ArrayClass,
  CreateSegmentOptions,
  RegionOptions,
  MemoryBytes,
  MemoryOptions,
  Region,
  RegionAccess,
  RegionStats,
  Segment,
  Segments,
} from './files/memory/interface.ts'
export type { Durability } from './core/contents/interface.ts'
export { FaultHandler, type ProgramFault } from './compute/faults/interface.ts'
export type { Ending } from './kernel/member-ending.ts'
export type { CloseOptions } from './kernel/closing-time.ts'
export type { Accepting, Arrival, MoveOptions, Served, ServeOptions } from './kernel/serving.ts'
export type { MemberEntry } from './kernel/membership.ts'
export type { OfferOptions, RunServer } from './compute/server.ts'
export type {
  ImportOptions,
  RemoteCallOptions,
  RemoteFunction,
  RemoteGenerator,
  RemoteModule,
} from './compute/jobs/remote-module.ts'
export type { DurableFunction, DurableModule, Startable } from './compute/jobs/durable-module.ts'
export type {
  CancelOptions,
  DescribeOptions,
  Replaceable,
  RetryOptions,
  RetryFailedOptions,
  RunChangeOptions,
  UnchangedRun,
  RunCallOptions,
  RunDescription,
  RunFilter,
  RunSearch,
  RunSearchPage,
  RunCancellation,
  RunCancellationOptions,
  Erasure,
  ErasureOptions,
  ErasureProgress,
  IncompleteErasure,
  Leftover,
  RunDeletion,
  RunDeletionOptions,
  KeptRun,
  AwaitedMessage,
  OwedUndo,
  OwedUndoOptions,
  RunHandle,
  Runs,
  RunState,
  RunSummary,
  SendOptions,
  StartedRun,
  StartMany,
  StartOptions,
  StepDescription,
  Debounce,
  ForkOptions,
  Throttle,
} from './work/run-types.ts'
export {
  defineMessage,
  type MessageArguments,
  type MessageDefinition,
  type StartMessage,
} from './work/message-definition.ts'
export type {
  MissedInstants,
  Overlap,
  Planned,
  RescheduleOptions,
  Schedule,
  ScheduleDescription,
  ScheduledFunction,
  ScheduleInterval,
  ScheduleOptions,
  Schedules,
} from './work/schedules/interface.ts'
export type { MapOptions, MapProgress, RemoteMap } from './compute/jobs/remote-map.ts'
export type { ExecOptions } from './compute/programs/remote-program.ts'
export type { ProgramOptions, RemoteProgram } from './compute/programs/remote-program.ts'
export type { TogetherOptions, TogetherProgram } from './compute/together/interface.ts'

// The types that the declarations above mention.
export type { IfGenerator, ItemOf } from './base/generator-call.ts'
export type { Port, Revision } from './base/identifiers.ts'
export type { Signal } from './base/signal.ts'
export type { CapabilityParts } from './kernel/capabilities/capability.ts'
export type { Caveat } from './kernel/capabilities/caveats.ts'
export type { Tags } from './kernel/member-role.ts'
export type { Schema } from './kernel/schemas.ts'
export type { Checked, Given, OrRaw } from './kernel/service.ts'
export type { OnArrival } from './kernel/serving.ts'
export type { AuditNote } from './kernel/standard/audit.ts'
export type { LogFormat } from './system/node/daemons/daemon-log.ts'
export type { Condition } from './platform/engine.ts'
export type { Foreign, UseInstead } from './work/model/foreign-names.ts'
export type { Backoff, JobOptions } from './work/model/job-options.ts'
export type { RetentionByOutcome } from './work/model/run-retention.ts'
export type { StepType } from './platform/step-summaries.ts'
export type { ExecutablePriority, ExitStatus, SignalName, TerminalSize } from './platform/processes.ts'
export type { StartedMany } from './work/model/start-many.ts'
export type { Allocation } from './compute/jobs/allocator.ts'
export type { Interruptions } from './compute/jobs/remote-call.ts'
export type { Callable, Items } from './work/model/start-target.ts'
export type { MapOf } from './compute/jobs/remote-module.ts'
export type { ModuleUrl } from './compute/keeper/interface.ts'
export type { CountedLine } from './base/counted-lines.ts'
export type { ProcessInfo, ProgramInput, ProgramOutput } from './compute/programs/remote-program.ts'
export type { AlarmOf, IfState } from './work/objects/object-types.ts'
export type { ArgsFor, OptionsFor } from './work/schedules/interface.ts'
export type { Exclusion, QueueTarget, WithMisplacedOptions } from './work/run-types.ts'
export type { PurgeReport, UndeletedFile } from './files/storage/interface.ts'
export type { CopyMasksOptions, DeletedFile, Pieces, UndeleteOptions } from './files/storage/interface.ts'
export type { Duration, PointInTime } from './base/temporal.ts'
export type { RequestOptions } from './core/store/engine-request.ts'
export type { MarkOf, UnstorableFunction } from './work/functions/interface.ts'
export type {
  IfUnstorable,
  IfUnstorableResult,
  NotInferred,
  OrUntyped,
  PartOf,
  Unstorable,
  WholeValue,
} from './base/codec/storable.ts'
