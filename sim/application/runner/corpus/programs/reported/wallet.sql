create table processed_events (event_id text primary key);
create table credits (event_id text not null, amount bigint not null);
