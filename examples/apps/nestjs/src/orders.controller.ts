/** Starts orders, tells them that they are packed, and shows how far they are. */
import {
  type ArgumentsHost,
  BadRequestException,
  Body,
  Catch,
  Controller,
  Get,
  HttpException,
  Inject,
  Param,
  Post,
  Put,
  UseFilters,
} from '@nestjs/common'
import { BaseExceptionFilter } from '@nestjs/core'
import { CardumenError, type ErrorCode, System, type WorkClient } from 'cardumen'
import type { OrdersService } from './orders.service'

const statuses: Partial<Record<ErrorCode, number>> = {
  'option-invalid': 400,
  'run-unknown': 404,
  'run-exists': 409,
  'run-ended': 409,
}

@Catch(CardumenError)
class CardumenFilter extends BaseExceptionFilter {
  override catch(error: CardumenError, host: ArgumentsHost): void {
    const status = statuses[error.code]
    super.catch(status === undefined ? error : new HttpException(error.message, status), host)
  }
}

@Controller('orders')
@UseFilters(CardumenFilter)
export class OrdersController {
  constructor(
    private readonly system: System,
    @Inject('orders') private readonly orders: WorkClient<OrdersService>,
  ) {}

  @Put(':id')
  async order(@Param('id') id: string, @Body('item') item: unknown): Promise<{ isNew: boolean }> {
    if (typeof item !== 'string') throw new BadRequestException('The body must be like {"item":"tea"}.')
    const { isNew } = await this.orders.order.with({ key: `order-${id}` }).start(item)
    return { isNew }
  }

  @Post(':id/packed')
  async pack(@Param('id') id: string): Promise<void> {
    await this.system.runs.get(`order-${id}`).send('packed', true)
  }

  @Get(':id')
  async show(@Param('id') id: string): Promise<{ state: string; result?: string }> {
    const run = this.system.runs.get<string>(`order-${id}`)
    const { state } = await run.describe({ stepsLimit: 0 })
    return state === 'done' ? { state, result: await run.result() } : { state }
  }
}
