-- No member is alive, so these calls wait. The role stands for that of a trigger.
create role shop;
grant usage on schema cardumen to shop;
grant execute on function cardumen.start, cardumen.send to shop;
set role shop;
select cardumen.start('office', 'ticket', '[{"id": 7}]', '{"key": "ticket-7"}');
select cardumen.send('ticket-7', 'word', '"from SQL"');
