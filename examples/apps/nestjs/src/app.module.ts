/** Provides the `System`, and executes the methods of `OrdersService` for as long as the application lives. */
import { Module, type OnApplicationBootstrap, type OnModuleDestroy, type OnApplicationShutdown } from '@nestjs/common'
import { defineWork, join, type ServedWork, System } from 'cardumen'
import { OrdersController } from './orders.controller'
import { OrdersService } from './orders.service'
import { PaymentsService } from './payments.service'

@Module({
  controllers: [OrdersController],
  providers: [
    OrdersService,
    PaymentsService,
    { provide: System, useFactory: () => join() },
    { provide: 'orders', inject: [System], useFactory: (system: System) => system.open(defineWork('orders')) },
  ],
})
export class AppModule implements OnApplicationBootstrap, OnModuleDestroy, OnApplicationShutdown {
  private served: ServedWork | undefined

  constructor(
    private readonly system: System,
    private readonly orders: OrdersService,
  ) {}

  /** Runs from before a restart continue at once, so the other providers must be ready by now. */
  async onApplicationBootstrap(): Promise<void> {
    this.served = await this.system.serve(defineWork('orders', this.orders))
    void this.system.ended.then((ending) => {
      if (ending === 'left') return
      console.error(`This server is no longer a member of its system (${ending}), and must be restarted.`)
      process.exit(1)
    })
  }

  /** Lets running steps finish. */
  async onModuleDestroy(): Promise<void> {
    await this.served?.close()
  }

  /** Nest calls it when the last request has been answered. */
  async onApplicationShutdown(): Promise<void> {
    await this.system.close()
  }
}
