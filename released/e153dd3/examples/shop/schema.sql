create table orders (id int primary key);
create table outbox (position serial primary key, id int not null);
create table accounts (customer int primary key, booked int[] not null default '{}', version int not null default 0);
insert into accounts select generate_series(0, 2);
